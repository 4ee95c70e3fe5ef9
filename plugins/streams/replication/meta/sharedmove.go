package meta

import (
	"context"
	"fmt"
	"slices"
)

// This file has the leader's decisions about streams that move into or out of a shared store. The store's owner copies
// such a stream. Assignment.SharedStore says which of the two copies counts, so its change is the commit point.

// HasMovedShared reports whether any stream of the cluster has ever begun to move into or out of a shared store.
func (c *Cluster) HasMovedShared() bool { return c.Level() >= sharedMoveLevel }

// EntersSharedStore reports whether the stream is moving from a local store into a shared one.
func (a *Assignment) EntersSharedStore() bool { return a.StoreMove != nil && a.StoreMove.ToShared }

// MovesShared reports whether the stream is moving into or out of a shared store.
func (a *Assignment) MovesShared() bool {
	return a.EntersSharedStore() || a.StoreMove != nil && a.SharedStore != ""
}

// isShared reports whether any server opens a store as a shared one.
func (s *state) isShared(store string) bool {
	for _, record := range s.servers {
		if !record.Removed && slices.Contains(record.SharedStores, store) {
			return true
		}
	}
	return s.stores[store].Owner != ""
}

// sharedTarget returns the shared store that a specification asks of a stream's members, or "".
func (s *state) sharedTarget(spec *Spec, members []string) string {
	for _, name := range members {
		if store := s.sharedStore(spec, &s.servers[name].ServerInfo); store != "" {
			return store
		}
	}
	return ""
}

// checkSharedMove refuses to move a stream to a shared store, or to a local one if that is "".
func (s *step) checkSharedMove(old *Assignment, spec *Spec, shared string) error {
	switch {
	case shared == old.SharedStore:
		return nil
	case shared == "":
		return s.checkHasStore(spec, old.Members)
	case old.SharedStore != "":
		return fmt.Errorf("%w; to move it from %q to %q, move it to a local store first",
			ErrSharedStore, old.SharedStore, shared)
	case spec.Replicas > 1:
		return fmt.Errorf("%w; to move it to %q, set its replicas to 1", ErrSharedStore, shared)
	}
	owner, err := s.openOwner(shared)
	if err == nil && !slices.Contains(old.Members, owner.Name) && !owner.hasLocalStore(spec.Memory, old.FormerStore()) {
		return fmt.Errorf("%w, and %s has no local store to receive it in", ErrSharedStore, owner.Name)
	}
	return err
}

// hasLocalStore reports whether the server can hold a replica in a named store, or else in its usual one.
func (s *ServerInfo) hasLocalStore(memory bool, name string) bool {
	return s.Stores[name].Incarnation != 0 || s.store(memory).Incarnation != 0
}

// followOwner sends a stream that is to enter a shared store to the store's owner, and reports whether that has
// changed its members. A change in progress ends first, unless its new member was removed.
func (s *step) followOwner(a *Assignment) bool {
	if !a.EntersSharedStore() || a.Restarting {
		return false
	}
	owner, err := s.openOwner(a.StoreMove.To)
	if err != nil || sameServers(a.Members, []string{owner.Name}) {
		return false
	}
	isMember := func(name string) bool { return s.member(name) != nil }
	changing := a.Change != nil && slices.ContainsFunc(a.Members, isMember)
	if changing || !slices.ContainsFunc(a.Holders(), s.online) {
		return false
	}
	a.setMembers(a.clone(), []string{owner.Name}, true, s.now)
	a.Cluster = owner.Cluster
	a.resetTurn()
	return true
}

// resetTurn leaves a move to the stream's new member.
func (a *Assignment) resetTurn() {
	next := *a.StoreMove
	next.Turn = ""
	next.Failure = ""
	a.StoreMove = &next
}

// SwitchStore ends a move into or out of a shared store: from then on, the copy in its target is the stream. The
// caller has completed that copy, and has written to the shared store since it has read the ownership.
//
// It fails with [ErrConflict] if the assignment or the ownership has changed since. After [ErrUnknown] it may take
// effect until the assignment changes.
func (c *Cluster) SwitchStore(ctx context.Context, a *Assignment, held Ownership) error {
	_, err := c.ask(ctx, request{Op: opSwitchStore, ID: a.ID, Revision: a.Revision, Opened: held})
	return err
}

func (s *step) switchStore(server string, id ID, revision uint64, held Ownership) (*Assignment, error) {
	old, err := s.live(id)
	if err != nil {
		return nil, err
	}
	if revision != old.Revision || !old.MovesShared() || old.Change != nil || old.StoreMove.Turn != server {
		return nil, ErrConflict
	}
	a, shared := old.clone(), old.SharedStore
	a.StoreMove = nil
	a.SharedStore = ""
	if old.EntersSharedStore() {
		shared = old.StoreMove.To
		a.SharedStore = shared
		a.noteReleased(server, s.generation) // the server may fail before it has deleted its local copy
	}
	if held != s.stores[shared] || held.Owner != server {
		return nil, ErrConflict
	}
	a.Founders = append(a.Founders[:0:0], s.servers[server].member(&a.Spec))
	s.putAssignment(a)
	return a, nil
}
