package store

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// Store implements daemon.OpenStores.
func (s *shelf) Store(name string) *store.Store {
	for _, opened := range s.open {
		if opened.Name() == name {
			return opened
		}
	}
	return nil
}

// Locked implements daemon.OpenStores. A command that lacks a key fails.
func (*shelf) Locked(string) bool { return false }

// Statuses implements daemon.OpenStores.
func (s *shelf) Statuses() (all []store.Status) {
	for _, opened := range s.open {
		all = append(all, opened.Status())
	}
	return all
}

// Catalogue implements daemon.OpenStores.
func (s *shelf) Catalogue() *store.Catalogue { return s.catalogue }

// openRest opens the stores that are not open yet. None may be unfinished.
func (s *shelf) openRest(ctx context.Context) error {
	if err := s.plan.Settled(); err != nil {
		return err
	}
	for _, p := range s.plan.Stores {
		opened, _, err := s.openStore(ctx, p.Name, false)
		if err == nil {
			err = opened.Finished(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lasting are stores that take no stream which would be gone with the command.
type lasting struct {
	engine.Stores
	shelf *shelf
}

// Place implements engine.Stores.
func (l lasting) Place(id storage.LogID, name, label string) error {
	if opened := l.shelf.Store(name); opened != nil {
		if err := keeps(opened); err != nil {
			return err
		}
	}
	return l.Stores.Place(id, name, label)
}

// keeps fails for a store that forgets.
func keeps(s *store.Store) error {
	if s.Description().Capabilities&storage.Persistent == 0 {
		return fmt.Errorf("store %q is volatile and keeps nothing after this command", s.Name())
	}
	return nil
}

// untouched are stores that stay as they are. What an engine tidies up when it opens and closes is dropped, and left to the server.
type untouched struct{ engine.Stores }

// Open implements engine.Stores.
func (u untouched) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := u.Stores.Open(ctx, name)
	session.Store = dropping{session.Store}
	return session, err
}

// Place implements engine.Stores.
func (untouched) Place(storage.LogID, string, string) error { return nil }

// Forget implements engine.Stores.
func (untouched) Forget(storage.LogID) error { return nil }

// dropping is a store that is only read.
type dropping struct{ storage.Store }

// Submit implements storage.Store.
func (dropping) Submit(_ *storage.Batch, done func(error)) error {
	done(nil)
	return nil
}
