package streamhost

import (
	"context"
	"os"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// Replication is what the frontends of a clustered server replicate with.
type Replication struct {
	Transport *transport.Transport
	Node      *consensus.Node
	Meta      *meta.Cluster

	Stores    *store.Stores
	MetaStore atomic.Pointer[store.Store] // has the replica of the meta group
	OwnStore  *store.Store                // the store that was opened for it, or nil if that is a configured one
	Topology  func() meta.Topology

	// storeNames lists the open stores that are not shared, as of the start or the last reload.
	storeNames atomic.Pointer[[]string]
}

// MarkRecall fetches from the other servers the high-water marks that this one may have lost with its data, and makes
// the streams wait whose only copy is missing. It runs once the assignments are current, before any stream is served.
type MarkRecall func(context.Context) error

// RestartMarkRecall fetches from the other servers the high-water mark of a stream that restarts empty on this one.
type RestartMarkRecall func(context.Context, *meta.Assignment) error

// MarkCheck is called for an empty replica in a store, if all other replicas are empty too. It reports whether the
// stream must wait for its data, and then records the replica as set aside.
type MarkCheck func(a *meta.Assignment, store string) bool

// Incarnation returns that of an open store, or 0 if the store takes no replicas.
func (r *Replication) Incarnation(name string) uint64 { return Incarnation(r.Stores, name) }

// Incarnation returns that of the named store, or 0 if it takes no replicas.
func Incarnation(stores *store.Stores, name string) uint64 {
	if s := stores.Store(name); s != nil && !slices.Contains(stores.Shared(), name) {
		incarnation, _ := s.Incarnation(context.Background()) // a store that cannot be written takes no replica anyway
		return incarnation
	}
	return 0
}

// ListLocalStores notes which stores LocalStores describes.
func (r *Replication) ListLocalStores() {
	var names []string
	for _, status := range r.Stores.Statuses() {
		if !slices.Contains(r.Stores.Shared(), status.Name) {
			names = append(names, status.Name)
		}
	}
	r.storeNames.Store(&names)
}

// LocalStores describes the stores that a stream's metadata can name on this server.
func (r *Replication) LocalStores() map[string]meta.LocalStore {
	durable := func(s *store.Store) bool { return s == nil || s.Description().Capabilities&storage.Persistent != 0 }
	described := make(map[string]meta.LocalStore)
	for _, name := range *r.storeNames.Load() {
		if s := r.Stores.Store(name); s != nil {
			awaits := r.awaitsVolume(s)
			described[name] = meta.LocalStore{
				AwaitsVolume: awaits, Default: awaits && name == r.Stores.LocalNameOf(store.Default),
				Incarnation: r.Incarnation(name), Unwritable: s.Unwritable(), Tiered: r.Stores.Tiered(name),
				MemoryOnly: !durable(s) && durable(r.Stores.Of(store.Default)),
			}
		}
	}
	return described
}

// awaitsVolume reports whether streams wait for data that a store lacks, and that was not set aside as damaged.
func (r *Replication) awaitsVolume(s *store.Store) bool {
	isAssigned := func(id store.StreamID) bool {
		if r.Meta == nil { // the server is starting
			return true
		}
		a := r.Meta.Get(meta.ID(id))
		return a != nil && !a.Deleted && slices.Contains(a.Holders(), r.Meta.Name())
	}
	return slices.ContainsFunc(r.Stores.Catalogue().SetAside(s.Name()), isAssigned) && !HasDamagedFiles(s)
}

// HasDamagedFiles reports whether a store has replaced a damaged one, whose files are still beside it.
func HasDamagedFiles(s *store.Store) bool {
	damaged, _ := os.ReadDir(s.SetAside()) // there may be no such folder
	return len(damaged) > 0
}
