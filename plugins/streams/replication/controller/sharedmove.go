package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file moves a plain stream into or out of a shared store that this server owns. Its functions run on the
// reconciling goroutine, with Controller.shared held for reading, or in DetachStore.

// switchTimeout bounds the request that commits a move, for which the stream is locked.
const switchTimeout = 3 * time.Second

var errOnlyLocalCopy = errors.New("its shared store lacks it; this server keeps its local copy, and does not serve it")

// sharedMove is a copy's part in a move into or out of a shared store.
type sharedMove struct {
	attempt atomic.Pointer[sharedAttempt]
	// settled is set once no commit of an earlier process, or with an unknown outcome, can take effect any more.
	settled bool
	// reload is the local store of a copy that was unloaded because of such an outcome, and sweep the shared store that
	// may have a stale copy.
	reload, sweep string
}

// pending reports whether a move has left work, whatever the assignment says.
func (m *sharedMove) pending() bool {
	return m.attempt.Load() != nil || m.reload != "" || m.sweep != ""
}

// sharedAttempt is one attempt to move a stream.
type sharedAttempt struct {
	*engine.SharedMove
	backgroundCopy
	revision uint64         // of the request
	held     meta.Ownership // of the shared store, from before the attempt's first write
	target   string
	local    string // the source or the target
}

// settleSharedMove makes sure that the assignment tells which copy counts. A commit names a revision of the assignment,
// so any change ends the doubt.
func (c *Copy) settleSharedMove(ctx context.Context, a *meta.Assignment) error {
	o, m := &c.controller.options, &c.move.shared
	if m.reload != "" {
		plain, err := o.Engine.LoadCopy(ctx, c.id, m.reload)
		if err != nil {
			return err
		}
		c.stream.Store(plain)
		m.reload = ""
	}
	if m.settled || !a.MovesShared() || a.StoreMove.Turn != c.controller.server {
		return nil
	}
	c.suspend()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := o.Moves.UpdateStoreMove(ctx, a, *a.StoreMove); err != nil {
		return fmt.Errorf("%w for the meta group: %w", ErrWaiting, err)
	}
	m.settled = true
	return nil
}

// findSharedData loads the stream from its attached store. A local copy is one that a move has left, and is deleted.
func (c *Copy) findSharedData(ctx context.Context, a *meta.Assignment) error {
	if plain := c.Stream(); plain != nil && plain.Settings().Store == a.SharedStore {
		return nil
	}
	c.suspend()
	_, err := c.controller.options.Engine.LoadCopy(ctx, c.id, a.SharedStore)
	c.findData()
	if err != nil || a.Deleted {
		return err
	}
	if plain := c.Stream(); c.replicaStore != "" || plain != nil && plain.Settings().Store != a.SharedStore {
		return errOnlyLocalCopy
	}
	return nil
}

// sweepSharedStore deletes the stale copy that a move may have left. If the store is not attached, its next owner will.
func (c *Copy) sweepSharedStore(ctx context.Context, a *meta.Assignment) {
	owner, m := c.controller, &c.move.shared
	if m.sweep == "" || m.attempt.Load() != nil {
		return
	}
	if m.sweep != a.SharedStore && owner.shared.attached[m.sweep] {
		if err := owner.options.Engine.DiscardMovedCopy(ctx, c.id, m.sweep); err != nil {
			c.log.Debug("Failed to delete the stale copy of a moved stream", "error", err)
			c.move.busy.Store(true)
			return
		}
	}
	m.sweep = ""
}

// advanceSharedMove takes the next step of the move, for a plain stream that is served.
func (c *Copy) advanceSharedMove(ctx context.Context, a *meta.Assignment) {
	owner, attempt := c.controller, c.move.shared.attempt.Load()
	c.move.busy.Store(true)
	shared := cmp.Or(a.SharedStore, a.StoreMove.To)
	mayMove := owner.Trust() == Confirmed && owner.options.Catalog.Current() && owner.shared.attached[shared]
	switch {
	case !mayMove:
	case a.StoreMove.Turn != owner.server:
		c.move.shared.settled = true // a commit needs the turn
		c.passTurn(ctx, a)
	case attempt == nil:
		c.beginSharedAttempt(ctx, a, shared)
	case attempt.hasEnded():
		c.finishSharedAttempt(ctx, a, attempt)
	}
}

func (c *Copy) beginSharedAttempt(ctx context.Context, a *meta.Assignment, shared string) {
	plain := c.Stream()
	source := plain.Settings().Store
	target, err := c.moveTarget(a)
	if err != nil { // an unreadable configuration names no store
		return
	}
	c.noteMoveRequest(a, source, target)
	if time.Now().Before(c.move.retryAt) {
		return
	}
	if Steer(ctx, plain, source) != nil || plain.MoveStatus().Running { // a move to another local store ends first
		return
	}
	attempt := &sharedAttempt{
		SharedMove: engine.NewSharedMove(plain, target), revision: a.StoreMove.Revision,
		held: c.controller.options.Moves.Owner(shared), target: target, local: target,
	}
	if target == shared {
		attempt.local = source
	}
	c.move.shared.attempt.Store(attempt)
	c.copyInBackground(&attempt.backgroundCopy, attempt.Copy)
}

// finishSharedAttempt switches the stream to its copy, if the copying has succeeded, and ends the attempt.
func (c *Copy) finishSharedAttempt(ctx context.Context, a *meta.Assignment, attempt *sharedAttempt) {
	err := attempt.err
	if err == nil {
		err = attempt.Finish(ctx, func(ctx context.Context) error { return c.commitSharedMove(ctx, a, attempt.held) })
	}
	undecided := errors.Is(err, engine.ErrUndecided)
	if undecided {
		c.suspend()
		c.stream.Store(nil)
		c.move.shared.settled = false
		c.move.shared.reload = attempt.local
	}
	c.endSharedAttempt(ctx)
	c.Wake()
	switch {
	case err == nil:
		c.log.Info("Stream was moved to another store", "store", attempt.target)
	case undecided:
		c.log.Warn("The stream waits for the meta group to say whether it has moved", "error", err)
	default:
		c.retryMove(ctx, a, attempt.target, err)
	}
}

func (c *Copy) commitSharedMove(ctx context.Context, a *meta.Assignment, held meta.Ownership) error {
	ctx, cancel := context.WithTimeout(ctx, switchTimeout)
	defer cancel()
	err := c.controller.options.Moves.SwitchStore(ctx, a, held)
	refused := errors.Is(err, meta.ErrConflict) || errors.Is(err, meta.ErrNotFound) || errors.Is(err, meta.ErrNoLeader)
	if err == nil || refused && !errors.Is(err, meta.ErrUnknown) {
		return err
	}
	return fmt.Errorf("%w: %w", engine.ErrUndecided, err)
}

// endSharedAttempt ends the attempt, if there is one, and deletes the copy that is known to be stale.
func (c *Copy) endSharedAttempt(ctx context.Context) {
	attempt := c.move.shared.attempt.Load()
	if attempt == nil {
		return
	}
	attempt.stop()
	if err := attempt.Close(ctx); err != nil {
		c.log.Warn("Failed to delete the stale copy of a moved stream; that is repeated later", "error", err)
	}
	c.move.shared.sweep = attempt.held.Store
	c.move.shared.attempt.Store(nil)
}

// Why a requested move into or out of a shared store waits.
var (
	errNoOwner     = errors.New("no server has the shared store open")
	errNotReceived = errors.New("the owner of the shared store does not receive it; see that server's log")
	errNotDeleted  = errors.New("its old copy is not deleted yet")
)

// MoveShared is MoveOut for a stream with one replica, if one of the stores is shared. The assignment records that
// move, so it goes on after an error.
func (c *Copy) MoveShared(ctx context.Context, from, to string, maxWait time.Duration) error {
	pause := wait.Backoff{First: 2 * time.Millisecond, Limit: 200 * time.Millisecond}
	for worked := time.Now(); ; {
		done, obstacle := c.followSharedMove(ctx, from, to)
		switch {
		case done:
			return obstacle
		case obstacle == nil:
			worked = time.Now()
		case time.Since(worked) > maxWait:
			return fmt.Errorf("%w: %w", ErrBlocked, obstacle)
		}
		if !wait.Sleep(ctx, pause.Next()) || c.controller.ctx.Err() != nil {
			return cmp.Or(ctx.Err(), c.controller.ctx.Err())
		}
	}
}

// followSharedMove requests the move if that is due. Unless it is done, it returns what it waits for, or nil while the
// stream is being copied.
func (c *Copy) followSharedMove(ctx context.Context, from, to string) (done bool, err error) {
	owner := c.controller
	a := owner.options.Moves.Get(c.id)
	switch {
	case a == nil || a.Deleted:
		return true, nil
	case !owner.options.Catalog.Current():
		return false, errUnconfirmed
	case a.StoreMove != nil:
		return false, c.sharedMoveObstacle(a)
	case a.Role(owner.server) == meta.Obsolete:
		return false, errNotDeleted
	case a.Change != nil:
		return false, errChanging
	case a.Role(owner.server) == meta.Unrelated && a.SharedStore != from:
		return true, nil
	}
	leaves := a.SharedStore == from || a.Store == from
	if !leaves {
		if err := c.Reconcile(ctx); err != nil { // the round of the switch deletes the old copy
			return false, err
		}
		plain := c.Stream()
		if plain == nil || c.Replica() != nil {
			return false, errNotRunning
		}
		if plain.Settings().Store != from {
			return true, nil
		}
	}
	err = c.redirectAssignment(ctx, a, to)
	_, unplaceable := errors.AsType[*meta.PlacementError](err)
	return unplaceable || errors.Is(err, meta.ErrSharedStore), err
}

// sharedMoveObstacle returns what a move waits for, or nil.
func (c *Copy) sharedMoveObstacle(a *meta.Assignment) error {
	switch move := a.StoreMove; {
	case move.Failure != "":
		return fmt.Errorf("%s has failed and will retry: %s", move.Turn, move.Failure)
	case a.Change == nil && move.Turn == "":
		return errNoOwner
	case a.Change == nil:
		return nil
	}
	r := c.Replica()
	if r == nil {
		return errChanging
	}
	status := r.Group().Status()
	if slices.ContainsFunc(status.Members, func(m consensus.MemberStatus) bool { return !m.Online }) {
		return errNotSpared
	}
	if len(status.Members) < 2 && status.Leading {
		return errNotReceived
	}
	return status.Err
}
