package controller

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file has the actions that move a copy to another store. They run on the reconciling goroutine. A failure leaves
// the copy working where it is, so it goes into the assignment and not into the copy's health.

// maxMovePause is the longest pause between two attempts to move a replica.
const maxMovePause = time.Minute

var errNoStore = errors.New("the store is not configured")

// MoveCatalog records the progress of moves between stores. A [meta.Cluster] is one.
type MoveCatalog interface {
	// UpdateStoreMove replaces the state of an assignment's move, unless the assignment has changed.
	UpdateStoreMove(context.Context, *meta.Assignment, meta.StoreMove) error
	// RedirectStore gives an assignment another store, unless the assignment has changed.
	RedirectStore(ctx context.Context, a *meta.Assignment, store string) error
	// SwitchStore commits a move into or out of a shared store, unless the assignment or the ownership has changed.
	SwitchStore(context.Context, *meta.Assignment, meta.Ownership) error
	// Owner returns who has a shared store.
	Owner(store string) meta.Ownership
	// Get returns the latest assignment, which the controller may not have yet, or nil.
	Get(meta.ID) *meta.Assignment
}

// Leader is a [Service] that has its own way to pass the leadership on.
type Leader interface {
	// HandOver tries to make another replica the leader.
	HandOver(context.Context)
}

// storeMove is a copy's part in the move of its stream.
type storeMove struct {
	busy    atomic.Bool // the copy has work, or waits for something that sends no notice
	request atomic.Pointer[moveRequest]
	shared  sharedMove

	revision uint64       // of the request that the fields below belong to
	attempt  *moveAttempt // nil while the phase is Idle
	failures int
	retryAt  time.Time
}

// moveAttempt is one attempt to move a replica.
type moveAttempt struct {
	*engine.ReplicaMove
	backgroundCopy
	target   string
	request  *moveRequest // nil if the assignment has asked for the move
	switched bool
}

// backgroundCopy is the goroutine that copies the messages of an attempt.
type backgroundCopy struct {
	cancel context.CancelFunc
	copied chan struct{} // closed when it has ended, and set err
	err    error
}

// copyInBackground starts b, which must be stopped.
func (c *Copy) copyInBackground(b *backgroundCopy, copyMessages func(context.Context) error) {
	ctx, cancel := context.WithCancel(c.controller.ctx)
	b.cancel = cancel
	b.copied = make(chan struct{})
	go func() {
		b.err = copyMessages(ctx)
		close(b.copied)
		c.Wake()
	}()
}

func (b *backgroundCopy) hasEnded() bool {
	select {
	case <-b.copied:
		return true
	default:
		return false
	}
}

func (b *backgroundCopy) stop() {
	b.cancel()
	<-b.copied
}

func (m *moveAttempt) phase() MovePhase {
	switch {
	case m == nil:
		return Idle
	case !m.hasEnded():
		return Copying
	case m.switched:
		return Switched
	case m.err != nil:
		return Failed
	}
	return Copied
}

// advanceMove takes the next step of a move between local stores, for a copy that is served. It reports whether the
// round must go on, because the step has closed the replica or ended an attempt.
func (c *Copy) advanceMove(ctx context.Context, a *meta.Assignment) (again bool) {
	c.move.busy.Store(a.StoreMove != nil)
	if request := c.move.request.Load(); request != nil && !request.ended {
		// An operator waits in MoveOut. If the assignment does not bring the copy out of the store, the request does.
		alone := c.movesAlone(ctx, a, request)
		if alone {
			return c.advanceRequest(ctx, a, request)
		}
	}
	switch {
	case a.MovesShared() || a.SharedStore != "":
		// Only reconcileShared moves a stream into or out of a shared store. A local attempt has lost its purpose.
		c.endMove(ctx)
		return false
	case a.Store == "" && a.StoreMove == nil && c.move.attempt == nil:
		// The stream names no store and nothing asks for a move, so it stays, even if the default store has changed.
		return false
	}
	target, err := c.moveTarget(a)
	if err != nil {
		// The service has no settings for the stream, so the target is unknown. A later round asks again.
		return false
	}
	return c.advanceAssignedMove(ctx, a, target)
}

// attemptIsOutdated reports whether the attempt and the failures so far belong to another move than the assignment's.
func (c *Copy) attemptIsOutdated(a *meta.Assignment) bool {
	switch {
	case a.StoreMove == nil:
		// The move has ended, or was cancelled.
		return true
	case a.StoreMove.Revision != c.move.revision:
		// This copy has not begun the move, which may have another target than its last one.
		return true
	default:
		// MoveOut may have begun the attempt, towards a store of its own.
		return c.move.attempt != nil && c.move.attempt.request != nil
	}
}

// advanceAssignedMove is advanceMove towards the store that the assignment asks for. [NextMove] chooses the step.
func (c *Copy) advanceAssignedMove(ctx context.Context, a *meta.Assignment, target string) (again bool) {
	want, have := c.moveOrder(a, target), c.moveState(target, c.attemptIsOutdated(a))
	switch NextMove(want, have) {
	case Stay:
		if !want.Paused && a.StoreMove != nil {
			c.passTurn(ctx, a)
		}
	case Request:
		c.requestMove(ctx, a)
	case Redirect:
		c.redirect(ctx, a, target)
	case StartCopy:
		c.startCopy(a, target)
	case HandOver:
		c.handOver(ctx)
	case Switch:
		c.switchStores(ctx)
		return true
	case CleanUp:
		c.endMove(ctx)
		return true
	case Fail:
		c.failMove(ctx, a)
	case Report:
		c.reportMoved(ctx, a)
	}
	return false
}

// moveTarget returns the store that the copy should be in.
func (c *Copy) moveTarget(a *meta.Assignment) (string, error) {
	if a.StoreMove != nil && a.StoreMove.To != "" {
		return a.StoreMove.To, nil
	}
	settings, err := c.service.Settings(a, c.Replica() != nil)
	return settings.Store, err
}

func (c *Copy) moveOrder(a *meta.Assignment, target string) MoveOrder {
	owner := c.controller
	pending := slices.Contains(a.Unmoved(), owner.server)
	return MoveOrder{
		Paused: a.Change != nil || owner.Trust() != Confirmed, Pending: pending,
		Turn:  pending && (a.StoreMove.Turn == owner.server || owner.options.Mistakes.Has(MovesOutOfTurn)),
		Named: a.Store != "" && owner.options.Incarnation(target) != 0,
	}
}

func (c *Copy) moveState(target string, outdated bool) MoveState {
	r, m := c.Replica(), &c.move
	if r == nil {
		moving := c.Stream().MoveStatus().Running
		return MoveState{Plain: true, InTarget: !moving && c.Stream().Settings().Store == target}
	}
	status := r.Group().Status()
	online := func(m consensus.MemberStatus) bool { return m.Online }
	return MoveState{
		InTarget: c.replicaStore == target, Phase: m.attempt.phase(), Outdated: outdated,
		Resting:  !outdated && time.Now().Before(m.retryAt),
		Copyable: !status.CatchingUp || errors.Is(status.Err, consensus.ErrNoRoom),
		Current:  status.Current, Leads: status.Leading && len(status.Members) > 1,
		Spared: status.Err != nil || status.Leader != "" && canSpare(status.Members, c.controller.server, online),
	}
}

// recordMove replaces the state of the stream's move. After a failure, a later round decides again.
func (c *Copy) recordMove(ctx context.Context, a *meta.Assignment, next meta.StoreMove) {
	o := &c.controller.options
	c.move.busy.Store(true)
	if !o.Catalog.Current() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := o.Moves.UpdateStoreMove(ctx, a, next); err != nil {
		c.log.Debug("Failed to record the progress of a move", "error", err)
	}
}

// passTurn lets the next server move, if this one leads.
func (c *Copy) passTurn(ctx context.Context, a *meta.Assignment) {
	turn := c.controller.server
	if r := c.Replica(); r != nil {
		status := r.Group().Status()
		if !status.Leading {
			return
		}
		turn = NextTurn(a, c.controller.server, status.Members)
	}
	if next := *a.StoreMove; turn != next.Turn {
		next.Turn = turn
		next.Failure = ""
		c.recordMove(ctx, a, next)
	}
}

func (c *Copy) requestMove(ctx context.Context, a *meta.Assignment) {
	next := meta.StoreMove{Started: time.Now().UTC(), Revision: a.Revision, From: a.Store, Done: a.Members}
	if a.StoreMove != nil {
		next = *a.StoreMove
	}
	next.Done = slices.DeleteFunc(slices.Clone(next.Done), func(s string) bool { return s == c.controller.server })
	c.recordMove(ctx, a, next)
}

func (c *Copy) reportMoved(ctx context.Context, a *meta.Assignment) {
	next, self := *a.StoreMove, c.controller.server
	next.Done = append(slices.Clone(next.Done), self)
	if next.Turn == self {
		next.Turn = ""
		next.Failure = ""
	}
	c.recordMove(ctx, a, next)
}

// reportFailure records why the copy has not moved, without the text of a storage driver.
func (c *Copy) reportFailure(ctx context.Context, a *meta.Assignment, target string, err error) {
	next := *a.StoreMove
	switch {
	case !a.EntersSharedStore() && c.controller.options.Incarnation(target) == 0:
		next.Failure = errNoStore.Error()
	case errors.Is(err, storage.ErrFull):
		next.Failure = "the store is full"
	default:
		next.Failure = "see that server's log"
	}
	if next.Failure != a.StoreMove.Failure {
		c.recordMove(ctx, a, next)
	}
}

// redirect leaves the move of a plain stream to the engine, which also retries it.
func (c *Copy) redirect(ctx context.Context, a *meta.Assignment, target string) {
	if err := Steer(ctx, c.Stream(), target); err != nil {
		c.reportFailure(ctx, a, target, err)
	}
}

// Steer has the engine move a plain stream to a store, unless it is on its way there. It returns the error of the last
// attempt.
func Steer(ctx context.Context, plain *engine.Stream, target string) error {
	status := plain.MoveStatus()
	heading := status.Destination
	if heading == "" {
		heading = plain.Settings().Store
	}
	if heading != target || status.Destination != "" && !status.Running {
		return plain.MoveTo(ctx, target)
	}
	return status.Err
}

func (c *Copy) startCopy(a *meta.Assignment, target string) {
	c.noteMoveRequest(a, c.replicaStore, target)
	c.beginAttempt(target, nil)
}

// noteMoveRequest forgets the failures of an earlier request.
func (c *Copy) noteMoveRequest(a *meta.Assignment, source, target string) {
	m := &c.move
	if m.revision != a.StoreMove.Revision {
		m.revision = a.StoreMove.Revision
		m.failures = 0
		m.retryAt = time.Time{}
		c.log.Info("Moving the replica of a stream to another store", "from", source, "store", target)
	}
}

// beginAttempt copies the replica's messages in the background.
func (c *Copy) beginAttempt(target string, request *moveRequest) {
	attempt := &moveAttempt{ReplicaMove: c.Replica().NewMove(target), target: target, request: request}
	c.move.attempt = attempt
	c.copyInBackground(&attempt.backgroundCopy, attempt.Copy)
}

func (c *Copy) handOver(ctx context.Context) {
	if leader, ok := c.service.(Leader); ok {
		leader.HandOver(ctx)
	} else if err := c.Replica().Transfer(ctx, ""); err != nil {
		c.log.Debug("Failed to transfer the leadership of a stream", "error", err)
	}
}

// switchStores closes the replica and finishes its move. The next action opens it, in whichever store has it then.
func (c *Copy) switchStores(ctx context.Context) {
	m, r := c.move.attempt, c.Replica()
	m.err = m.Copy(ctx) // the switch may have had to wait
	incarnation := c.controller.options.Incarnation(m.target)
	if m.err == nil && incarnation == 0 {
		m.err = errNoStore
	}
	if m.err != nil {
		return
	}
	c.suspend()
	m.err = r.FinishMove(ctx, m.ReplicaMove, incarnation)
	c.findData()
	m.switched = c.replicaStore == m.target
}

func (c *Copy) failMove(ctx context.Context, a *meta.Assignment) {
	failed := c.move.attempt
	c.endMove(ctx)
	c.retryMove(ctx, a, failed.target, failed.err)
}

// retryMove reports a failed attempt, and sets the time of the next.
func (c *Copy) retryMove(ctx context.Context, a *meta.Assignment, target string, err error) {
	m := &c.move
	c.log.Warn("Failed to move stream, will retry", "store", target, "error", err)
	m.retryAt = time.Now().Add(wait.Delay(retryInterval, maxMovePause, m.failures))
	m.failures++
	c.reportFailure(ctx, a, target, err)
}

// endMove ends the attempt, if there is one, and deletes the copy that is stale.
func (c *Copy) endMove(ctx context.Context) {
	m := c.move.attempt
	if m == nil {
		return
	}
	c.move.attempt = nil
	m.stop()
	if m.switched && c.controller.options.Mistakes.Has(KeepsOldCopy) {
		return
	}
	if err := m.Close(ctx); err != nil {
		c.log.Warn("Failed to delete the stale copy of a moved stream, the next start will", "error", err)
	}
	if m.switched {
		c.log.Info("Stream was moved to another store", "store", m.target)
	}
}
