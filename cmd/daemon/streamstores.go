package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// storeRoles are the roles of the stores for streams, by kind.
var storeRoles = map[api.Storage]store.Role{api.FileStorage: store.Default, api.MemoryStorage: store.Memory}

// storeFor names the store for new streams of a kind, empty if it is locked.
func (s *server) storeFor(kind api.Storage) string {
	if chosen := s.stores.Of(storeRoles[kind]); chosen != nil {
		return chosen.Name()
	}
	return ""
}

// OpenStores are the stores that a server or a command has opened.
type OpenStores interface {
	Store(name string) *store.Store // nil if there is none of that name
	Locked(name string) bool
	Statuses() []store.Status
	Catalogue() *store.Catalogue
}

// Shelves lets an engine keep its streams in stores.
func Shelves(s OpenStores) engine.Stores { return shelves{s} }

// shelves are the stores as the engine takes them.
type shelves struct{ OpenStores }

// errNoStore: a stream names a store that is not configured.
var errNoStore = errors.New("there is no such store")

// Open implements engine.Stores.
func (s shelves) Open(_ context.Context, name string) (engine.Session, error) {
	chosen := s.Store(name)
	if chosen == nil {
		return engine.Session{}, fmt.Errorf("store %q: %w", name, errNoStore)
	}
	session, opening := chosen.Session()
	return engine.Session{Store: session, Opening: opening, Description: chosen.Description()}, nil
}

// Names implements engine.Stores.
func (s shelves) Names() []string {
	var names []string
	for _, status := range s.Statuses() {
		names = append(names, status.Name)
	}
	return names
}

// Place implements engine.Stores.
func (s shelves) Place(id storage.LogID, store, label string) error {
	if held := s.Store(store); held != nil && held.Sealed() {
		label = engine.Veil(label)
	}
	return s.Catalogue().Place(id, store, label)
}

// Placed implements engine.Stores. A store that lacks its key is as if it held nothing.
func (s shelves) Placed(visit func(id storage.LogID, store, label string)) {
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
func (s shelves) Where(id storage.LogID) string {
	where, _ := s.Catalogue().Where(id)
	return where
}

// Forget implements engine.Stores.
func (s shelves) Forget(id storage.LogID) error { return s.Catalogue().Forget(id) }
