package meta

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// This file has the leader's decisions about streams that name their store.

// LocalStore describes a store that only one server opens.
type LocalStore struct {
	Incarnation uint64 `json:"incarnation,omitempty"`
	// MemoryOnly is set if the store is volatile, and the server's store for file streams is not.
	MemoryOnly bool `json:"memory_only,omitempty"`
	// Unwritable is set while the store refuses messages.
	Unwritable bool `json:"unwritable,omitempty"`
	// Tiered is set if the store moves old messages to an object store, so that the capacity does not bound them.
	Tiered bool `json:"tiered,omitempty"`
	// AwaitsVolume is set while streams wait for the store's volume, which would hide what is stored meanwhile.
	AwaitsVolume bool `json:"awaits_volume,omitempty"`
	// Default is set with AwaitsVolume on the store for file streams.
	Default bool `json:"default,omitempty"`
}

// CanWrite reports whether a store of the server accepts messages. The empty name is the store for file streams.
func (s *ServerInfo) CanWrite(store string) bool {
	if named, ok := s.Stores[store]; ok {
		return !named.Unwritable
	}
	return !s.Unwritable
}

// awaitsVolume reports whether the server's store for a stream waits for its volume.
func (s *ServerInfo) awaitsVolume(spec *Spec) bool {
	if spec.Store != "" || spec.Memory {
		return s.Stores[spec.Store].AwaitsVolume
	}
	for _, local := range s.Stores {
		if local.Default {
			return local.AwaitsVolume
		}
	}
	return false
}

// StoreMove is the progress of a stream's members towards Spec.Store. It is immutable, and pauses during a Change.
type StoreMove struct {
	Started time.Time `json:"started"`
	// Revision is that of the request for the store. It tells one move from the next.
	Revision uint64 `json:"revision"`
	// From is the store that the stream named before.
	From string `json:"from,omitempty"`
	// To is the target of a move into or out of a shared store, which Spec.Store need not name. Without it, the stream
	// leaves for the store that it names, or for its server's usual one.
	To       string `json:"to,omitempty"`
	ToShared bool   `json:"to_shared,omitempty"`
	// Done are the servers whose copies are in the store.
	Done []string `json:"done,omitempty"`
	// Turn is the one server that may move now, or "". The stream's leader chooses it.
	Turn string `json:"turn,omitempty"`
	// Failure says why the last attempt of that server failed. Clients see it.
	Failure string `json:"failure,omitempty"`
}

// Unmoved returns the members that have not reported their copies in the stream's store.
func (a *Assignment) Unmoved() []string {
	if a.StoreMove == nil {
		return nil
	}
	return without(a.Members, a.StoreMove.Done...)
}

// FormerStore returns the store that the stream named before the move in progress, or else the one that it names.
func (a *Assignment) FormerStore() string {
	if a.StoreMove != nil {
		return a.StoreMove.From
	}
	return a.Store
}

// StoreOn returns the store that is likely to hold a server's copy, or "" for the default one.
func (a *Assignment) StoreOn(server string) string {
	if a.StoreMove != nil && !slices.Contains(a.StoreMove.Done, server) {
		return a.StoreMove.From
	}
	return a.Store
}

// UpdateStoreMove replaces the StoreMove of an assignment, and ends it if all members are done. It fails with
// [ErrConflict] if the assignment has changed since.
func (c *Cluster) UpdateStoreMove(ctx context.Context, a *Assignment, next StoreMove) error {
	_, err := c.ask(ctx, request{Op: opStoreMove, ID: a.ID, Revision: a.Revision, StoreMove: &next})
	return err
}

func (s *step) updateStoreMove(id ID, revision uint64, next *StoreMove) (*Assignment, error) {
	old, err := s.live(id)
	switch {
	case err != nil:
		return nil, err
	case next == nil:
		return nil, fmt.Errorf("%w: a move between stores needs its state", ErrInvalid)
	case revision != old.Revision:
		return nil, ErrConflict
	}
	a := old.clone()
	a.StoreMove = next
	a.endStoreMove()
	if a.StoreMove == nil {
		s.note("All replicas of a stream are in its store", "account", a.Account, "stream", a.Name, "store", a.Store)
	}
	s.putAssignment(a)
	return a, nil
}

// RedirectStore moves a stream to another store, and leaves its configuration as it is. It stays there until an update
// names a different store. A stream that names none can be redirected only into or out of a shared store. It fails with
// [ErrConflict] if the assignment has changed since.
func (c *Cluster) RedirectStore(ctx context.Context, a *Assignment, store string) error {
	_, err := c.ask(ctx, request{Op: opRedirect, ID: a.ID, Revision: a.Revision, Name: store})
	return err
}

func (s *step) redirectStore(id ID, revision uint64, store string) (*Assignment, error) {
	old, err := s.live(id)
	switch {
	case err != nil:
		return nil, err
	case store == "", old.Store == "" && old.SharedStore == "" && !s.isShared(store):
		return nil, fmt.Errorf("%w: a redirection needs two named stores", ErrInvalid)
	case revision != old.Revision:
		return nil, ErrConflict
	}
	a := old.clone()
	if old.Store != "" {
		a.NamedStore = cmp.Or(old.NamedStore, old.Store)
		a.Store = store
	}
	spec := old.Spec
	spec.Store = store
	shared := s.sharedTarget(&spec, a.Members)
	if err := cmp.Or(s.checkSharedMove(old, &spec, shared), s.checkHasStore(&spec, a.Members)); err != nil {
		return nil, err
	}
	if a.Store != old.Store || shared != old.SharedStore {
		s.startStoreMove(a, old, shared)
	}
	if a.MovesShared() {
		a.StoreMove.To = store
	}
	return a, s.putSpec(a)
}

// withSpec returns a copy of the assignment with another specification. If that still names the store that the stream
// was redirected from, it is changed to the store that the stream is in.
func (a *Assignment) withSpec(spec *Spec) *Assignment {
	next := a.clone()
	if a.NamedStore != "" && spec.Store == a.NamedStore {
		spec.Store = a.Store
	} else {
		next.NamedStore = ""
	}
	next.Spec = *spec
	return next
}

// startStoreMove starts a move, or redirects the one in progress. shared is its target if that is a shared store.
func (s *step) startStoreMove(a, old *Assignment, shared string) {
	if shared != "" && shared == a.SharedStore {
		a.StoreMove = nil
		return
	}
	a.StoreMove = &StoreMove{
		Started: s.now.UTC(), Revision: s.revision, From: old.FormerStore(), To: shared, ToShared: shared != "",
	}
	if a.MovesShared() {
		s.level = max(s.level, sharedMoveLevel)
	}
	s.followOwner(a)
}

// endStoreMove ends a move that all members have done, unless the members are still changing.
func (a *Assignment) endStoreMove() {
	if a.Change == nil && len(a.Unmoved()) == 0 {
		a.StoreMove = nil
	}
}

// checkStoreChange refuses an update that a shared store rules out.
func (s *step) checkStoreChange(old *Assignment, spec *Spec, move bool) error {
	changes := spec.Store != old.Store
	staysShared := old.SharedStore != "" || old.EntersSharedStore() && !changes
	if changes {
		shared := s.sharedTarget(spec, old.Members)
		if err := s.checkSharedMove(old, spec, shared); err != nil {
			return err
		}
		staysShared = staysShared || shared != ""
	}
	if staysShared && (move || spec.Replicas > 1) {
		return fmt.Errorf("%w; to replicate or place it, move it to a local store first", ErrSharedStore)
	}
	return nil
}

// lackingNewStore returns the members that must leave because an update names another store.
func (s *step) lackingNewStore(old *Assignment, spec *Spec) []string {
	if spec.Store == old.Store {
		return nil
	}
	return s.lackingStore(spec, old.Members, new(PlacementError))
}

// checkHasStore fails unless all servers can hold a stream in the store that it names.
func (s *state) checkHasStore(spec *Spec, servers []string) error {
	if why := new(PlacementError); len(s.lackingStore(spec, servers, why)) > 0 {
		return why
	}
	return nil
}

// lackingStore returns those of the servers that cannot hold a stream in the store that it names.
func (s *state) lackingStore(spec *Spec, servers []string, why *PlacementError) []string {
	return slices.DeleteFunc(slices.Clone(servers), func(name string) bool {
		return s.hasStore(spec, &s.servers[name].ServerInfo, why)
	})
}

// HasStore reports whether a server can hold a stream in the store that it names. If not, it adds the server to why.
func (c *Cluster) HasStore(spec *Spec, server *ServerInfo, why *PlacementError) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.hasStore(spec, server, why)
}

// hasStore leaves shared stores to their own rules.
func (s *state) hasStore(spec *Spec, server *ServerInfo, why *PlacementError) bool {
	if spec.Store == "" || s.sharedStore(spec, server) != "" {
		return true
	}
	switch store, ok := server.Stores[spec.Store]; {
	case !ok:
		why.NoStore = append(why.NoStore, server.Name)
	case store.MemoryOnly && !spec.Memory:
		why.Volatile = append(why.Volatile, server.Name)
	default:
		return true
	}
	why.Store = spec.Store
	return false
}

// records reports whether a server's record matches what it says of itself.
func (s *state) records(info ServerInfo) bool {
	record := s.member(info.Name)
	return record != nil && reflect.DeepEqual(record.ServerInfo, info)
}
