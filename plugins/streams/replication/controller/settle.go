package controller

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file decides what becomes of each stray. It runs on the feed's goroutine, once the assignments are confirmed.

var errNotAssigned = errors.New("the cluster has not assigned it to this server")

// settleStrays deletes the strays that the cluster has disowned, and asks it to adopt the others. One that it does not
// adopt keeps its data, and is offered again later.
func (f *Feed) settleStrays() {
	c := f.controller
	answered := true
	compare := sync.OnceValue(f.compare)
	defer f.settled.Store(true)
	for _, s := range c.claimStrays() {
		err := f.settle(s, compare)
		answered = answered && !isUnanswered(err)
		f.markIfListed(s, err)
		first := c.unclaim(s, err)
		if first && c.ctx.Err() == nil {
			c.log.Error("A stored stream is offline", "account", s.Name.Account, "stream", s.Name.Stream, "error", err)
		}
	}
	if answered {
		f.meta.Offered()
	}
}

// isUnanswered reports whether an error of settle leaves open if the cluster adopts the stray.
func isUnanswered(err error) bool {
	passing := []error{meta.ErrNoLeader, meta.ErrUnknown, meta.ErrUnknownServer, ErrAwaitsCopies}
	return slices.ContainsFunc(passing, func(target error) bool { return errors.Is(err, target) })
}

// IsOffering reports whether an attached shared store has a stream that the cluster has neither adopted nor refused.
func (f *Feed) IsOffering(store string) bool {
	return slices.ContainsFunc(f.controller.Strays(), func(s Stray) bool {
		isRefused := s.Err != nil && !isUnanswered(s.Err)
		return s.SharedStore == store && !isRefused && f.meta.Get(s.ID) == nil && !f.meta.Disowns(s.ID)
	})
}

// settle deletes a claimed stray, has the cluster adopt it, or keeps it. The error says why it stays offline.
//
// A stray is deleted in three cases only: a committed change has disowned it, a better copy was adopted in its place,
// or it is an unfinished restore. The metadata can change between any two of the questions below.
func (f *Feed) settle(s *Stray, compare func() *comparison) error {
	unserved, err := f.unloadIfUnserved(s)
	if unserved {
		// It is in a shared store, and may be newer than the copy that is served. So it is never deleted here.
		return err
	}
	if f.meta.Disowns(s.ID) {
		// The change that disowns it may come from another history. Messages that only this copy has are saved first.
		if err := f.keepDisowned(s); err != nil {
			return err
		}
		discarded := f.discardIfDisowned(s)
		if discarded {
			return nil
		}
		// The stream has come back to this server meanwhile, so its assignment decides.
	}
	if a := f.meta.Get(s.ID); a != nil {
		return f.settleKnown(s, a)
	}
	return f.settleUnknown(s, compare)
}

// settleKnown is settle for the stray of a stream that has an assignment.
func (f *Feed) settleKnown(s *Stray, a *meta.Assignment) error {
	server := f.controller.server
	unrelated := a.Role(server) == meta.Unrelated
	if unrelated && a.AwaitsRestartOn(server) {
		// The stream has restarted empty without this server, so only this copy has the old messages.
		return errAbandoned
	}
	if a.Adoption != nil {
		// The stream comes from a backup. A copy from another backup is judged by its messages, even on a member.
		isRival, err := f.settleRival(s, a)
		if isRival {
			return err
		}
	}
	switch {
	case !unrelated:
		// The controller is about to get the assignment, and its copy takes the data over.
		return nil
	case f.meta.Disowns(s.ID):
		// It was disowned after settle had asked. The next round deletes it.
		return nil
	default:
		// Nothing proves that it is out of date: a rescue of the meta group may have lost its assignment.
		return errNotAssigned
	}
}

// settleUnknown is settle for the stray of a stream that has no assignment.
func (f *Feed) settleUnknown(s *Stray, compare func() *comparison) error {
	switch {
	case f.mayHaveRivals(s):
		// It is a replica or comes from a backup, so another server may have a better copy.
		return f.adoptBest(s, compare)
	case s.Stream == nil:
		// It is a replica that cannot be compared with others, and may lack what they have.
		return errNotAssigned
	default:
		// It is the only copy, as when a single server has joined the cluster.
		return f.adoptOnlyCopy(s)
	}
}

// adoptOnlyCopy has a plain stream assigned to this server.
func (f *Feed) adoptOnlyCopy(s *Stray) error {
	c := f.controller
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	spec, err := f.describe(s.Stream)
	switch {
	case errors.Is(err, ErrUnfinished):
		// The server stopped while a client restored it. No client was told that it exists, so it is deleted.
		c.dropStray(s.ID)
		s.Stream.Adopt(Offline{})
		return s.Stream.Delete(ctx)
	case err != nil:
		// The cluster cannot assign it without a specification.
		return err
	case f.meta.Lookup(spec.Account, spec.Name) != nil:
		// The meta leader would refuse it too, but would commit a step for that in every round.
		return meta.ErrNameInUse
	}
	_, err = f.meta.AdoptShared(ctx, spec, s.ID, s.Stream.Created(), s.SharedStore)
	return err
}

// discardIfDisowned begins to delete a stray, and reports whether it has. It asks again under Feed.mu, so that no
// assignment gives the data to a copy at the same time.
func (f *Feed) discardIfDisowned(s *Stray) bool {
	c := f.controller
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.Copy(s.ID) != nil || !f.meta.Disowns(s.ID) || c.options.Mistakes.Has(AdoptsDeleted) {
		return false
	}
	c.log.Warn("Deleting an old copy of a stream that was deleted, or has moved to other servers",
		"account", s.Name.Account, "stream", s.Name.Stream)
	a := f.meta.Get(s.ID)
	isLocalPlain := s.Stream != nil && s.SharedStore == "" && !s.Stream.MoveStatus().Running
	if a == nil || a.Deleted || !isLocalPlain || !f.meta.HasMovedShared() {
		c.Discard(s.ID, a)
		return true
	}
	c.dropStray(s.ID) // a move may have left it, and the stream may come back at any time with a shared store
	if err := engine.DiscardCopy(c.ctx, s.Stream); err != nil {
		c.log.Warn("Failed to delete the stale copy of a moved stream, the next start will", "error", err)
	}
	return true
}
