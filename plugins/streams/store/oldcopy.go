package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/sdk/storage"
)

// A migration between configured stores leaves the data in its source. A marker document then declares the whole store
// an old copy, and names its successor, which has the current data. The target has that marker while it is incomplete.
// Sessions see an old copy as an empty store, and their first write deletes it.

// successorKey is the document that holds a store's marker.
var successorKey = []byte("trellis.successor")

// marker is what migrations have recorded about a store.
type marker struct {
	// ID tells the target of a migration from a new store of the same name.
	ID string `json:"id,omitempty"`
	// Successor is set for an old copy. SuccessorID is empty if that copy is the incomplete target of a migration.
	Successor   string `json:"successor,omitempty"`
	SuccessorID string `json:"successor_id,omitempty"`
}

func (s *Store) currentMarker() marker {
	if m := s.marker.Load(); m != nil {
		return *m
	}
	return marker{}
}

// Successor returns the store with the current data if this one holds only an old copy, and otherwise "". Internal use:
// only the store commands need it.
func (s *Store) Successor() string { return s.currentMarker().Successor }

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
	if len(found) == 0 {
		return nil
	}
	m := new(marker)
	if err := json.Unmarshal(found[0].Value, m); err != nil {
		return fmt.Errorf("store %q: reading the marker of a migration: %w", s.name, err)
	}
	s.marker.Store(m)
	return nil
}

func (s *Store) putMarker(ctx context.Context, m marker) error {
	value, _ := json.Marshal(m) // strings always encode
	document := storage.Document{Key: successorKey, Value: value, Revision: 1}
	if err := s.writeSynced(ctx, storage.Op{Kind: storage.Put, Document: document}); err != nil {
		return fmt.Errorf("store %q: writing the marker of a migration: %w", s.name, err)
	}
	s.marker.Store(&m)
	return nil
}

// setSuccessor declares the store an old copy. That ends its incarnation, because its replicas are no longer members.
func (s *Store) setSuccessor(ctx context.Context, name, id string) error {
	if err := s.EndIncarnation(ctx); err != nil {
		return err
	}
	return s.putMarker(ctx, marker{ID: s.currentMarker().ID, Successor: name, SuccessorID: id})
}

func (s *Store) clearSuccessor(ctx context.Context) error {
	if s.Successor() == "" {
		return nil
	}
	return s.putMarker(ctx, marker{ID: s.currentMarker().ID})
}

// handOver makes the complete target of a migration the current store, and this one its old copy.
func (s *Store) handOver(ctx context.Context, to *Store) error {
	m := to.currentMarker()
	m.ID = cmp.Or(m.ID, rand.Text())
	if err := to.putMarker(ctx, m); err != nil {
		return err
	}
	if err := s.setSuccessor(ctx, to.name, m.ID); err != nil {
		return err
	}
	return to.clearSuccessor(ctx)
}

// checkSuccessor fails if a store has the name of this one's successor, but is another. The old copy may then be the
// last.
func (s *Store) checkSuccessor(other *Store) error {
	m := s.currentMarker()
	if m.Successor != other.name || m.SuccessorID == "" || m.SuccessorID == other.currentMarker().ID {
		return nil
	}
	return fmt.Errorf("store %q is not the one to which store %q was migrated, whose old copy may be the last",
		other.name, s.name)
}

// deleteOldCopy empties the store if it is an old copy. The marker goes last.
func (s *Store) deleteOldCopy(ctx context.Context) error {
	s.oldCopyMu.Lock()
	defer s.oldCopyMu.Unlock()
	if s.Successor() == "" {
		return nil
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
	return sess.store.Successor() != "" && !sess.revealing
}

// unmarkedDocuments lists documents without the marker, which belongs in no backup or copy.
func (s *Store) unmarkedDocuments(
	ctx context.Context, source storage.Reader, from, to []byte, n int,
) ([]storage.Document, error) {
	if s.marker.Load() == nil {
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
func (c *change) checkOldCopies(catalogue *Catalogue) error {
	for _, planned := range c.plan.Stores {
		old := c.store(planned.Name)
		if old == nil || old.Successor() == "" {
			continue
		}
		if successor := c.store(old.Successor()); successor != nil {
			if err := old.checkSuccessor(successor); err != nil {
				return fmt.Errorf("%w. Check the location of %q. To go on with it, take %q out of the configuration. "+
					"To go back to the old copy, take %[2]q out, and see `trellis store repair %[4]s --store %[5]s`",
					err, successor.name, old.name, c.plan.commandFlags, shellword.Quote(old.name))
			}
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
				old.oldCopyError(), old.name, c.plan.commandFlags, shellword.Quote(old.name))
		case current.Successor() != "" || len(catalogue.In(old.name)) > 0:
			return fmt.Errorf("the migration between stores %q and %q was interrupted: run `%s`",
				old.name, old.Successor(), c.plan.migrateCommand(old.name, old.Successor()))
		}
	}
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
