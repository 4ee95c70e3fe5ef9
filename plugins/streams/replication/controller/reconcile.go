package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// shrinkTimeout is how long the last replica of a stream waits to become its leader before it restarts the group.
const shrinkTimeout = 2 * time.Second

// reconcile takes actions until the copy matches its assignment, or has to wait.
func (c *Copy) reconcile(ctx context.Context) error {
	c.followStore(ctx)
	for {
		a := c.Assignment()
		var err error
		if usesSharedStore(a) || c.move.shared.pending() {
			err = c.reconcileShared(ctx)
		} else {
			err = c.converge(ctx, a)
		}
		if !errors.Is(err, errOutdated) || c.Assignment() == a {
			return err
		}
	}
}

// converge is reconcile once the copy's data is known to be that of an assignment. It takes one action after the other,
// each for the latest assignment.
func (c *Copy) converge(ctx context.Context, first *meta.Assignment) error {
	for ctx.Err() == nil {
		a := c.Assignment()
		if a != first && (usesSharedStore(first) || usesSharedStore(a)) {
			// With a shared store, the assignment also says which data is the stream. reconcileShared must settle that
			// for the new one, so the round starts again.
			return errOutdated
		}
		action, have, err := c.nextAction(ctx, a)
		if err != nil {
			return err
		}
		if action != Shrink {
			// shrinkTimeout counts only an unbroken run of Shrink actions.
			c.shrinking = time.Time{}
		}
		if !continuesMove(action) {
			c.endMove(ctx)
		}
		done, err := c.act(ctx, action, a, have)
		if c.mayAdvanceMove(action, err) {
			again := c.advanceMove(ctx, a)
			if again {
				// The move has closed the replica or ended an attempt, so the action's outcome is out of date.
				continue
			}
		}
		if done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// nextAction finds the facts for [Next], and returns its decision with the state of the copy.
func (c *Copy) nextAction(ctx context.Context, a *meta.Assignment) (Action, LocalState, error) {
	have, err := c.localState(ctx)
	if err != nil {
		return Wait, have, err
	}
	want := c.wanted(a)
	action := Next(want, have)
	if action == Join {
		// Joining overwrites the copy, so one with messages that an adopted stream lacks is kept as a stray instead.
		// Finding that out reads the stored copy, which no other action needs.
		have.Better, err = c.holdsBetterCopy(ctx, a, have)
		if err != nil {
			return Wait, have, err
		}
		action = Next(want, have)
	}
	invariant.Check(action != Delete || a.Role(c.controller.server) == meta.Obsolete ||
		c.controller.options.Mistakes.Has(DeletesLeaving), "only an obsolete copy is deleted")
	return action, have, nil
}

// continuesMove reports whether an attempt to move the replica to another store outlasts an action.
func continuesMove(action Action) bool {
	switch action {
	case Replicate, Serve:
		// The copy stays as it is, and advanceMove decides about the attempt.
		return true
	case Open:
		// If there is an attempt, it has closed the replica itself, and this opens it again. advanceMove then cleans
		// up, or reports the failure.
		return true
	default:
		// The copy is not what its assignment asks for, or that is unknown. It may be closed, converted or deleted, so
		// the attempt must stop reading it.
		return false
	}
}

// mayAdvanceMove reports whether a move between stores may take its next step, after an action with an outcome.
func (c *Copy) mayAdvanceMove(action Action, outcome error) bool {
	switch {
	case action == Replicate:
		// The replica runs, even if its service has failed or waits. It moves without that service.
		return true
	case action != Serve:
		// The copy is not yet what its assignment asks for, or that is unknown. The move waits until that is settled.
		return false
	case outcome == nil:
		// The plain stream is served.
		return true
	default:
		// A plain stream that is not served may have no frontend, so the move in its assignment waits. An operator's
		// MoveOut does not, because the store must become empty.
		return c.move.request.Load() != nil
	}
}

// wanted returns what an assignment means for this server.
func (c *Copy) wanted(a *meta.Assignment) Assignment {
	owner := c.controller
	want := Assignment{
		Role: a.Role(owner.server), Trust: owner.Trust(), Current: owner.options.Catalog.Current(),
		Removed: owner.removed.Load(), Replicated: owner.replicated(a), Lineage: a.Lineage, Changing: a.Change != nil,
		NewGroup: c.isNewGroup(a.Lineage),
	}
	switch origin := a.Origin(); {
	case origin == owner.server || !want.Replicated:
		want.Origin = ThisServer
	case origin != "":
		want.Origin = OtherServer
	}
	return c.withMistakes(want)
}

// withMistakes changes nothing outside simulations.
func (c *Copy) withMistakes(want Assignment) Assignment {
	planted := c.controller.options.Mistakes
	if planted.Has(FoundsAgain) && c.Stream() != nil || planted.Has(FoundsWithoutData) && want.Origin == NoOrigin {
		want.NewGroup = true
	}
	if planted.Has(DeletesLeaving) && want.Role == meta.Leaving {
		want.Role = meta.Obsolete
	}
	return want
}

func (c *Copy) localState(ctx context.Context) (LocalState, error) {
	if r := c.Replica(); r != nil {
		status := r.Group().Status()
		return LocalState{
			Data: Running, Lineage: c.lineage.Load(), LeadsAlone: status.Leading && len(status.Members) == 1,
			Stuck:    !status.Leading && !c.shrinking.IsZero() && time.Since(c.shrinking) >= shrinkTimeout,
			SetAside: status.Recovery.History == recovery.SetAside,
		}, nil
	}
	switch {
	case c.replicaStore != "":
		return c.storedState(ctx)
	case c.Stream() != nil:
		return LocalState{Data: Plain}, nil
	}
	return LocalState{Data: NoData, SetAside: c.controller.options.Engine.IsSetAside(c.id)}, nil
}

// act carries out an action, and reports whether it ends the round.
func (c *Copy) act(ctx context.Context, action Action, a *meta.Assignment, have LocalState) (done bool, err error) {
	switch action {
	case Wait:
		return true, nil
	case Suspend:
		c.suspend()
		return true, fmt.Errorf("%w for the meta group", ErrWaiting)
	case Delete:
		return false, c.deleteData(ctx, a, have)
	case Release:
		return true, c.release(ctx, a)
	case Close:
		c.close(ctx)
		return c.controller.removed.Load(), nil
	case Abandon:
		c.close(ctx)
		c.controller.forget(c, a, c.stray())
		return true, nil
	case Create:
		return false, c.create(ctx, a)
	case Serve:
		c.controller.options.Engine.ForgetSetAside(c.id)
		c.leading.Store(true)
		c.active.Store(true)
		return true, cmp.Or(c.service.Maintain(ctx), c.discardUnusedLogs(ctx))
	case Found, Offer, Join, Open:
		return false, c.openReplica(ctx, action, a, have)
	case Replicate:
		return true, cmp.Or(c.replicate(ctx, a), c.discardUnusedLogs(ctx))
	case Shrink:
		return true, c.shrink(ctx, have)
	case Rescue:
		return false, c.Replica().Group().Rescue(ctx)
	default:
		return false, c.localize(ctx)
	}
}

// suspend ends all service to clients.
func (c *Copy) suspend() {
	c.active.Store(false)
	c.service.Sync()
}

// release reports that the obsolete data is gone.
func (c *Copy) release(ctx context.Context, a *meta.Assignment) error {
	if err := c.discardUnusedLogs(ctx); err != nil {
		return err
	}
	owner := c.controller
	owner.options.Engine.ForgetSetAside(c.id)
	if revision := a.Obsolete[owner.server]; c.released != revision {
		c.released = revision
		owner.options.Catalog.Release(a.ID)
	}
	if !slices.Contains(a.Members, owner.server) {
		owner.forget(c, a, nil)
	}
	return nil
}

// replicate steers the group to the assigned members, and reports when it has them.
func (c *Copy) replicate(ctx context.Context, a *meta.Assignment) error {
	r := c.Replica()
	c.noteGroup(a.Lineage)
	r.Group().SetHolders(a.Holders())
	r.Group().SetRemoved(c.removedHolders(a))
	r.Group().SetMembers(a.Members)
	c.active.Store(true)
	r.Start()
	status := r.Group().Status()
	c.watchFreshness(&status)
	err := c.service.Maintain(ctx)
	if a.Change == nil || !status.Leading || !status.Settled || status.Unverified != nil {
		return err
	}
	if reporting := c.controller.options.Catalog.Converged(ctx, a); reporting != nil && err == nil {
		return fmt.Errorf("%w for the meta group: %w", ErrWaiting, reporting)
	}
	return err
}

// removingCatalog is a [Catalog] of a cluster from which servers can be removed.
type removingCatalog interface {
	HasRemoved(server string) bool
}

var _ removingCatalog = (*meta.Cluster)(nil)

// removedHolders returns the holders that were removed from the cluster. That gives up what they had in memory. Only a
// rescue gives up what they have stored.
func (c *Copy) removedHolders(a *meta.Assignment) map[string]recovery.Presence {
	catalog, removes := c.controller.options.Catalog.(removingCatalog)
	if !removes || len(a.Leaving) == 0 {
		return nil
	}
	presence := recovery.Removed
	if a.Memory {
		presence = recovery.Gone
	}
	removed := make(map[string]recovery.Presence)
	for _, server := range a.Leaving {
		if catalog.HasRemoved(server) {
			removed[server] = presence
		}
	}
	return removed
}

// shrink makes the replica the only member of its group. It goes on serving meanwhile if it may.
func (c *Copy) shrink(ctx context.Context, have LocalState) error {
	r, alone := c.Replica(), []string{c.controller.server}
	r.Group().SetHolders(alone)
	r.Group().SetMembers(alone)
	c.active.Store(true)
	r.Start()
	if c.shrinking.IsZero() {
		c.shrinking = time.Now()
	}
	if err := c.service.Maintain(ctx); err != nil && !errors.Is(err, ErrWaiting) {
		return err
	}
	if plan := have.planAlone(c.controller.server); plan.Action == recovery.Wait {
		return cmp.Or(r.Group().Obstacle(), &plan.Condition)
	}
	if condition := c.restoring(have); condition != nil {
		return fmt.Errorf("%w: it %w", ErrWaiting, condition)
	}
	return fmt.Errorf("%w for its group to end", ErrWaiting)
}
