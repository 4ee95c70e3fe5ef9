package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// StoreReload makes an engine follow a reload that removes or adds a store. Load and Unload must not overlap with each
// other, or with [Engine.Recovered]. Internal use: only the server needs it.
type StoreReload struct {
	Engine *Engine
	Store  string
}

// Held returns the streams and replicas that are in the store, or are being created there.
func (r StoreReload) Held() []Name {
	e := r.Engine
	held := e.arrivals.in(r.Store) // first, so that a stream that arrives meanwhile is in one of the lists
	add := func(id layout.StreamID, name Name, store string) {
		// A move changes the catalogue before the stream's settings.
		if store == r.Store || e.stores.Where(id.Log(layout.Messages)) == r.Store {
			held[id] = name
		}
	}
	for _, s := range e.Streams() {
		add(s.id, s.name, s.Settings().Store)
	}
	for _, replica := range e.Replicas() {
		add(replica.ID, replica.Name, replica.Store)
	}
	return slices.Collect(maps.Values(held))
}

// Block keeps further streams out of the store.
func (r StoreReload) Block() (unblock func()) { return r.Engine.arrivals.block(r.Store) }

// Unload takes the unreplicated streams of a closed store offline. It calls stopServing before it closes them.
func (r StoreReload) Unload(ctx context.Context, stopServing func([]*Stream)) {
	e := r.Engine
	// Their names are reserved first. So are those of a store that the same reload has opened, until it is loaded.
	e.findOffline(slices.DeleteFunc(e.stores.Names(), e.offline.Load().hasStore))
	here := func(s *Stream) bool { return s.Settings().Store == r.Store }
	streams := slices.DeleteFunc(e.Streams(), func(s *Stream) bool { return !here(s) })
	e.recovered = slices.DeleteFunc(slices.Clone(e.recovered), here)
	e.mu.Lock()
	for _, s := range streams {
		delete(e.streams, s.id)
	}
	e.mu.Unlock()
	stopServing(streams)
	for _, s := range streams {
		_ = s.unload(ctx) // the closed store refuses the last sync
	}
}

// Load loads the streams of a store that was opened after the engine, and lists its replicas. They count as offline
// until serve has returned. After an error, another call loads the rest.
func (r StoreReload) Load(ctx context.Context, serve func([]*Stream, []StoredReplica)) error {
	e := r.Engine
	streams, streamsErr := r.loadStreams(ctx)
	replicas, replicasErr := r.listReplicas(ctx)
	e.recovered = slices.Concat(e.recovered, streams)
	serve(streams, replicas)
	e.mu.Lock()
	for _, replica := range replicas {
		delete(e.staleReplicas, replica.ID)
	}
	e.mu.Unlock()
	if err := errors.Join(streamsErr, replicasErr); err != nil {
		return err
	}
	e.offline.Store(e.offline.Load().without(r.Store))
	return nil
}

// returns reports whether the store has the current copy of a stream that the engine lacks.
func (r StoreReload) returns(id layout.StreamID) bool {
	e := r.Engine
	_, arriving := e.arrivals.in(r.Store)[id] // the store already takes new streams
	_, live := e.liveCopy(id)
	return !arriving && !live && e.stores.Where(id.Log(layout.Messages)) == r.Store
}

func (r StoreReload) loadStreams(ctx context.Context) (loaded []*Stream, failures error) {
	e := r.Engine
	found := inventory{make(map[layout.StreamID]map[string]*storage.Document), make(map[layout.StreamID][]string)}
	if err := found.scan(ctx, e.stores, r.Store); err != nil {
		return nil, fmt.Errorf("listing its streams: %w", err)
	}
	for id, copies := range found.copies {
		if !r.returns(id) {
			continue
		}
		s, err := e.register(ctx, id, r.Store, copies[r.Store], len(found.moving[id]) > 0)
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		loaded = append(loaded, s)
	}
	slices.SortFunc(loaded, func(a, b *Stream) int { return a.created.Compare(b.created) })
	return loaded, failures
}

func (r StoreReload) listReplicas(ctx context.Context) (listed []StoredReplica, err error) {
	e := r.Engine
	err = e.eachReplicaIn(ctx, r.Store, func(id layout.StreamID, d *streamDocument) {
		if r.returns(id) {
			listed = append(listed, StoredReplica{ID: id, Name: d.Name, Store: r.Store})
		}
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, replica := range listed {
		e.storedReplicas[replica.ID] = replica
	}
	return listed, err
}
