package streamhost

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// OpenStores are the stores that a server or a command has opened.
type OpenStores interface {
	Store(name string) *store.Store // nil if there is none of that name
	Locked(name string) bool
	Statuses() []store.Status
	Catalogue() *store.Catalogue
}

// NewStoreSet returns the stores in the form that the engine uses.
func NewStoreSet(s OpenStores) engine.Stores { return storeSet{s} }

type storeSet struct{ OpenStores }

// NoStoreError means that no store of a name is open. Its text has no paths or secrets, so tenants may see it.
type NoStoreError struct {
	Store  string
	Locked bool // the store is configured, but its encryption key is missing or wrong
}

func (e *NoStoreError) Error() string {
	if e.Locked {
		return fmt.Sprintf("store %q is offline: its encryption key is missing or wrong", e.Store)
	}
	return fmt.Sprintf("there is no store %.80q", e.Store)
}

// Open implements engine.Stores.
func (s storeSet) Open(_ context.Context, name string) (engine.Session, error) {
	chosen := s.Store(name)
	if chosen == nil {
		return engine.Session{}, &NoStoreError{Store: name, Locked: s.Locked(name)}
	}
	session, opening := chosen.Session()
	return engine.Session{
		Store: session, Opening: opening, Description: chosen.Description(), BatchTime: chosen.BatchTime,
	}, nil
}

// Names implements engine.Stores.
func (s storeSet) Names() []string {
	var names []string
	for _, status := range s.Statuses() {
		names = append(names, status.Name)
	}
	return names
}

// Sealed reports whether a store is open and encrypts what it holds.
func (s storeSet) Sealed(store string) bool {
	held := s.Store(store)
	return held != nil && held.Sealed()
}

// Place implements engine.Stores.
func (s storeSet) Place(id storage.LogID, store, label string) error {
	if s.Sealed(store) {
		label = engine.LabelHash(label)
	}
	return s.Catalogue().Place(id, store, label)
}

// Placed implements engine.Stores. It skips stores whose encryption key is missing.
func (s storeSet) Placed(visit func(id storage.LogID, store, label string)) {
	locked := make(map[string]bool)
	for name := range s.Catalogue().Stores() {
		locked[name] = s.Locked(name)
	}
	s.Catalogue().Each(func(id storage.LogID, store, label string) {
		if !locked[store] {
			visit(id, store, label)
		}
	})
}

// Where implements engine.Stores.
func (s storeSet) Where(id storage.LogID) string {
	where, _ := s.Catalogue().Where(id)
	return where
}

// Forget implements engine.Stores.
func (s storeSet) Forget(id storage.LogID) error { return s.Catalogue().Forget(id) }
