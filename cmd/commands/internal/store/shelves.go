package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// Store implements streamhost.OpenStores.
func (s *storeSet) Store(name string) *store.Store {
	for _, opened := range s.open {
		if opened.Name() == name {
			return opened
		}
	}
	return nil
}

// Locked implements streamhost.OpenStores. A command that lacks a key fails.
func (*storeSet) Locked(string) bool { return false }

// Statuses implements streamhost.OpenStores.
func (s *storeSet) Statuses() (all []store.Status) {
	for _, opened := range s.open {
		all = append(all, opened.Status())
	}
	return all
}

// Catalogue implements streamhost.OpenStores.
func (s *storeSet) Catalogue() *store.Catalogue { return s.catalogue }

// labels returns the labels that the catalogue has for its logs.
func (s *storeSet) labels() map[storage.LogID]string {
	labels := make(map[storage.LogID]string)
	s.catalogue.Each(func(id storage.LogID, _, label string) { labels[id] = label })
	return labels
}

// openRest opens the stores that are not open yet. None may be unfinished.
func (s *storeSet) openRest(ctx context.Context) error {
	if err := s.plan.Settled(); err != nil {
		return err
	}
	for _, p := range s.plan.Stores {
		opened, _, err := s.openStore(ctx, p.Name, false)
		if errors.Is(err, errNoData) && (s.catalogued || s.mayHaveData()) {
			continue
		}
		if err == nil {
			err = opened.Finished(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// persistentOnly refuses new streams in volatile stores, which would lose them when the command ends.
type persistentOnly struct {
	engine.Stores
	storeSet *storeSet
}

// Place implements engine.Stores.
func (l persistentOnly) Place(id storage.LogID, name, label string) error {
	if opened := l.storeSet.Store(name); opened != nil {
		if err := checkPersistent(opened); err != nil {
			return err
		}
	}
	return l.Stores.Place(id, name, label)
}

// checkPersistent returns an error for a volatile store.
func checkPersistent(s *store.Store) error {
	if s.Description().Capabilities&storage.Persistent == 0 {
		return fmt.Errorf("store %q is volatile and keeps nothing after this command", s.Name())
	}
	return nil
}

// readOnlyStores discards all writes. The clean-up that an engine does on opening and closing is left to the server.
type readOnlyStores struct{ engine.Stores }

// Open implements engine.Stores.
func (u readOnlyStores) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := u.Stores.Open(ctx, name)
	session.Store = discardingStore{session.Store}
	if errors.Is(session.Opening.Unwritable, readonly.ErrRequested) {
		session.Opening.Unwritable = nil
	}
	return session, err
}

// Place implements engine.Stores.
func (readOnlyStores) Place(storage.LogID, string, string) error { return nil }

// Forget implements engine.Stores.
func (readOnlyStores) Forget(storage.LogID) error { return nil }

// discardingStore is a store that discards writes.
type discardingStore struct{ storage.Store }

// Submit implements storage.Store.
func (discardingStore) Submit(_ *storage.Batch, done func(error)) error {
	done(nil)
	return nil
}

// Sync implements storage.Store.
func (discardingStore) Sync(context.Context) error { return nil }

// Close implements storage.Store.
func (d discardingStore) Close(ctx context.Context) (storage.State, error) {
	state, err := d.Store.Close(ctx)
	if errors.Is(err, readonly.ErrRequested) { // it has nothing to sync
		return state, nil
	}
	return state, err
}
