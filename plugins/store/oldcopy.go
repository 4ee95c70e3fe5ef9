package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// A migration between configured stores leaves the data in its source. A marker document then declares the whole store
// an old copy, and names its successor, which has the current data. The target has that marker while it is incomplete.
// Sessions see an old copy as an empty store, and their first write deletes it.

// successorKey is the marker document. Its value is the successor's name.
var successorKey = []byte("trellis.successor")

// Successor returns the store with the current data if this one holds only an old copy, and otherwise "". Internal use:
// only the store commands need it.
func (s *Store) Successor() string {
	if name := s.successor.Load(); name != nil {
		return *name
	}
	return ""
}

// RevealOldCopy lets later sessions read and repair an old copy. Internal use: only the store commands need it.
func (s *Store) RevealOldCopy() { s.revealed.Store(true) }

// ReinstateOldCopy makes an old copy the current data again. Internal use: only the command repair needs it.
func (s *Store) ReinstateOldCopy(ctx context.Context, c *Catalogue) error {
	logs, err := s.allLogs(ctx)
	if err != nil {
		return err
	}
	for _, l := range logs {
		if err := c.Place(l.id, s.name, l.label); err != nil {
			return err
		}
	}
	return s.clearSuccessor(ctx)
}

// loadSuccessor reads the marker. It ignores damaged documents, which stop a start, and which repair must reach.
func (s *Store) loadSuccessor(ctx context.Context) error {
	found, err := s.documents(ctx, s.inner, successorKey, keyAfter(successorKey), 1)
	if _, damaged := errors.AsType[*storage.DamageError](err); err != nil && !damaged {
		return fmt.Errorf("store %q: %w", s.name, err)
	}
	if len(found) > 0 {
		s.successor.Store(new(string(found[0].Value)))
	}
	return nil
}

// setSuccessor declares the store an old copy. That ends its incarnation, because its replicas are no longer members.
func (s *Store) setSuccessor(ctx context.Context, name string) error {
	if err := s.EndIncarnation(ctx); err != nil {
		return err
	}
	marker := storage.Document{Key: successorKey, Value: []byte(name), Revision: 1}
	if err := s.writeSynced(ctx, storage.Op{Kind: storage.Put, Document: marker}); err != nil {
		return fmt.Errorf("marking store %q as an old copy: %w", s.name, err)
	}
	s.successor.Store(&name)
	return nil
}

func (s *Store) clearSuccessor(ctx context.Context) error {
	if s.Successor() == "" {
		return nil
	}
	err := s.writeSynced(ctx, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: successorKey}})
	if err == nil {
		s.successor.Store(nil)
	}
	return err
}

// deleteOldCopy empties the store if it is an old copy. The marker goes last.
func (s *Store) deleteOldCopy(ctx context.Context) error {
	s.oldCopyMu.Lock()
	defer s.oldCopyMu.Unlock()
	if s.Successor() == "" {
		return nil
	}
	if s.mayBeLastCopy.Load() {
		return fmt.Errorf("store %q holds an old copy, which may be the last, because its successor %q was empty at "+
			"the start. If nothing is missing, stop the server and delete the data of %q", s.name, s.Successor(), s.name)
	}
	s.log.Warn("Deleting the old copy that a migration has left, because its store is used again",
		"store", s.name, "current", s.Successor())
	if err := deleteFrom(ctx, s, s); err != nil {
		return fmt.Errorf("deleting the old copy in store %q: %w", s.name, err)
	}
	return s.clearSuccessor(ctx)
}

// revealingSession starts a session that sees an old copy.
func (s *Store) revealingSession() (*Session, storage.Opening) {
	session, opening := s.Session()
	session.revealing = true
	return session, opening
}

// hidesOldCopy reports whether the session must see its store as empty.
func (sess *Session) hidesOldCopy() bool {
	return sess.store.successor.Load() != nil && !sess.revealing
}

// unmarkedDocuments lists documents without the marker, which belongs in no backup or copy.
func (s *Store) unmarkedDocuments(
	ctx context.Context, source storage.Reader, from, to []byte, n int,
) ([]storage.Document, error) {
	if s.Successor() == "" {
		return s.documents(ctx, source, from, to, n)
	}
	list, err := s.documents(ctx, source, from, to, min(n, math.MaxInt-1)+1)
	list = slices.DeleteFunc(list, func(d storage.Document) bool { return bytes.Equal(d.Key, successorKey) })
	if len(list) >= n {
		return list[:n], nil
	}
	return list, err
}

// oldCopyError refuses to treat an old copy as current.
func (s *Store) oldCopyError() error {
	return fmt.Errorf("store %q holds only the old copy that a migration has left; the current data is in store %q",
		s.name, s.Successor())
}

// checkOldCopies refuses a configuration in which an old copy may be the only one: the first write would delete it.
func (c *change) checkOldCopies(ctx context.Context, catalogue *Catalogue) error {
	for _, planned := range c.plan.Stores {
		old := c.store(planned.Name)
		if old == nil || old.Successor() == "" {
			continue
		}
		current := old
		for range c.plan.Stores { // successors can form a cycle
			if current != nil && current.Successor() != "" {
				current = c.store(current.Successor())
			}
		}
		switch {
		case current == nil:
			return fmt.Errorf("%w. Configure that store, or take %q out of the configuration. To go back to the old "+
				"copy and lose what has changed since, see `trellis store repair %s --store %s`",
				old.oldCopyError(), old.name, c.plan.commandFlags, shellWord(old.name))
		case current.Successor() != "" || len(catalogue.In(old.name)) > 0:
			return fmt.Errorf("the migration between stores %q and %q was interrupted: run `%s`",
				old.name, old.Successor(), c.plan.migrateCommand(old.name, old.Successor()))
		case c.opened[old.name] != nil:
			if err := old.keepIfEmpty(ctx, current); err != nil {
				return err
			}
		}
	}
	return nil
}

// keepIfEmpty protects an old copy whose successor is empty. That may be a new store in the place of a lost one.
func (s *Store) keepIfEmpty(ctx context.Context, successor *Store) error {
	logs, err := successor.allLogs(ctx)
	if err != nil || len(logs) > 0 {
		return err
	}
	s.mayBeLastCopy.Store(true)
	s.log.Warn("The store to which data was migrated is empty, so the old copy is kept, and its store takes no writes",
		"store", s.name, "current", successor.name)
	return nil
}

// store returns a store that is open once the change is committed, or nil.
func (c *change) store(name string) *Store {
	managed := c.opened[name]
	if managed == nil && c.plan.find(name) != nil {
		managed = c.stores.open[name]
	}
	if managed == nil {
		return nil
	}
	return managed.store
}
