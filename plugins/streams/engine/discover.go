package engine

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// inventory lists what the stores contain at startup.
type inventory struct {
	// copies holds each stream's documents by store name. There are several only after an interrupted move.
	copies map[layout.StreamID]map[string]*storage.Document
	// moving lists, for each stream, the stores that have its move marker.
	moving map[layout.StreamID][]string
}

// discover loads the streams of all stores, and cleans up after interrupted moves.
func (e *Engine) discover(ctx context.Context) error {
	stores := e.stores.Names()
	found := inventory{make(map[layout.StreamID]map[string]*storage.Document), make(map[layout.StreamID][]string)}
	elsewhere := make(map[layout.StreamID]StoredReplica) // those that the catalogue places in another store
	allListed := true
	for _, store := range stores {
		if err := found.scan(ctx, e.stores, store); err != nil {
			return fmt.Errorf("listing the streams of store %q: %w", store, err)
		}
		if err := found.mendLabels(ctx, e.stores, store); err != nil {
			e.log.Warn("Failed to update the labels of reassigned streams", "store", store, "error", err)
		}
	}
	for id, marked := range found.moving {
		if err := e.placeNewestCopy(ctx, id, marked); err != nil {
			e.log.Error("Failed to compare the copies of a moved stream; all stay", "id", id.String(), "error", err)
			delete(found.moving, id)
		}
	}
	for _, store := range stores {
		if err := e.findReplicas(ctx, store, elsewhere); err != nil { // a replica can be attached without being listed
			e.log.Error("Failed to list the replicas in a store", "store", store, "error", err)
			allListed = false
		}
	}
	loads := newStreamLoads()
	for id, copies := range found.copies {
		if r, ok := e.storedReplicas[id]; ok && r.Store == e.stores.Where(id.Log(layout.Messages)) {
			continue // a move has left these copies, before the stream was replicated
		}
		store, err := e.chooseCopy(id, copies, stores)
		if err != nil {
			e.log.Error("Stream is offline", "id", id.String(), "error", err)
			delete(found.moving, id)
			continue
		}
		loads.start(store, func() (*Stream, error) { return e.loadStream(ctx, id, store, copies[store]) })
	}
	loaded, err := loads.wait()
	for _, s := range loaded {
		e.streams[s.id] = s
	}
	e.recovered = append(e.recovered, loaded...)
	if err != nil {
		return err
	}
	for id := range found.moving {
		if _, live := e.liveCopy(id); live {
			continue
		}
		where := e.stores.Where(id.Log(layout.Messages))
		if offline := where != "" && !slices.Contains(stores, where); offline || !allListed {
			delete(found.moving, id)
		} else if r, ok := elsewhere[id]; ok { // a rebuilt catalogue names the unfinished copy
			e.storedReplicas[id] = r
		}
	}
	if e.replicasAsStreams {
		e.loadReplicasAsStreams(ctx)
	}
	e.findOffline(stores)
	for id, stores := range found.moving {
		if err := e.cleanUpMove(ctx, id, stores...); err != nil {
			e.log.Warn("Failed to delete the stale copy of a moved stream", "id", id.String(), "error", err)
		}
	}
	slices.SortFunc(e.recovered, func(a, b *Stream) int {
		return cmp.Or(a.created.Compare(b.created), bytes.Compare(a.id[:], b.id[:]))
	})
	return nil
}

// scan adds the streams and move markers of one store.
func (inv *inventory) scan(ctx context.Context, stores Stores, store string) error {
	session, err := stores.Open(ctx, store)
	if err != nil {
		return err
	}
	streams, streamsErr := storeio.Documents(ctx, session, []byte(layout.StreamPrefix))
	markers, markersErr := storeio.Documents(ctx, session, []byte(layout.MovePrefix))
	_ = storeio.Close(ctx, session) // nothing was written, and a read-only store cannot sync
	if err := errors.Join(streamsErr, markersErr); err != nil {
		return err
	}
	for i := range streams {
		id, err := layout.ParseKey(layout.StreamPrefix, streams[i].Key)
		if err != nil {
			return err
		}
		if inv.copies[id] == nil {
			inv.copies[id] = make(map[string]*storage.Document)
		}
		inv.copies[id][store] = &streams[i]
	}
	for i := range markers {
		id, err := layout.ParseKey(layout.MovePrefix, markers[i].Key)
		if err != nil {
			return err
		}
		inv.moving[id] = append(inv.moving[id], store)
	}
	return nil
}

// chooseCopy returns the store with the authoritative copy of a stream: the one that the catalogue names, if any.
func (e *Engine) chooseCopy(id layout.StreamID, copies map[string]*storage.Document, stores []string) (string, error) {
	where := e.stores.Where(id.Log(layout.Messages))
	if copies[where] != nil {
		return where, nil
	}
	if where != "" && !slices.Contains(stores, where) {
		return "", fmt.Errorf("its store %q is not configured, and the copies in other stores may be stale", where)
	}
	return slices.Min(slices.Collect(maps.Keys(copies))), nil
}

// loadStream loads a stream that is not replicated.
func (e *Engine) loadStream(
	ctx context.Context, id layout.StreamID, store string, d *storage.Document,
) (*Stream, error) {
	document, err := decodeDocument[streamDocument](d)
	if err != nil {
		return nil, err
	}
	s := newStream(e, id, document.Name, document.Created)
	if err := s.store.open(ctx, s, store); err != nil {
		return nil, err
	}
	err = s.reload(ctx)
	if errors.Is(err, ErrUnavailable) && ctx.Err() == nil {
		err = s.loadStopped(ctx, err)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("stream %q: %w", s.name.Stream, err), s.store.close(ctx))
	}
	if s.store.shared.Load() && s.Settings().MaxAge > 0 { // loads overlap, but adoptions do not
		_, _ = s.FirstTime(ctx) // after a failure, expiry reads it again
	}
	// A catalogue that was rebuilt from an encrypted store lacks the label, which identifies the stream when offline.
	if e.stores.Where(id.Log(layout.Messages)) == store {
		if err := s.place(layout.Messages, store); err != nil {
			s.logger().Warn("Failed to record the stream's name in the catalogue", "error", err)
		}
	}
	return s, nil
}

// findReplicas lists the replicas in a store without loading them. The stale copies that a move or a migration has
// left go to elsewhere.
func (e *Engine) findReplicas(ctx context.Context, store string, elsewhere map[layout.StreamID]StoredReplica) error {
	return e.eachReplicaIn(ctx, store, func(id layout.StreamID, d *streamDocument) {
		if where := e.stores.Where(id.Log(layout.Messages)); where == "" || where == store {
			e.storedReplicas[id] = StoredReplica{ID: id, Name: d.Name, Store: store}
		} else if !slices.Contains(e.stores.Names(), where) {
			e.staleReplicas[id] = where
		} else {
			elsewhere[id] = StoredReplica{ID: id, Name: d.Name, Store: store}
		}
	})
}

func (e *Engine) eachReplicaIn(ctx context.Context, store string, visit func(layout.StreamID, *streamDocument)) error {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return err
	}
	err = eachStreamDocument(ctx, session, layout.ReplicaPrefix, visit)
	_ = storeio.Close(ctx, session) // as in scan
	return err
}

// OfflineStream is a stream whose store is not configured.
type OfflineStream struct {
	Name  Name
	Store string
}

// offlineStreams is an immutable list of the streams whose stores are not configured.
type offlineStreams struct {
	named  []OfflineStream
	hashes map[string]string // store names by LabelHash, for streams whose labels are encrypted
}

func (o *offlineStreams) hasStore(store string) bool {
	inStore := func(s OfflineStream) bool { return s.Store == store }
	return slices.ContainsFunc(o.named, inStore) || slices.Contains(slices.Collect(maps.Values(o.hashes)), store)
}

// without returns the list without the streams of a store.
func (o *offlineStreams) without(store string) *offlineStreams {
	rest := &offlineStreams{slices.Clone(o.named), maps.Clone(o.hashes)}
	rest.named = slices.DeleteFunc(rest.named, func(s OfflineStream) bool { return s.Store == store })
	maps.DeleteFunc(rest.hashes, func(_, in string) bool { return in == store })
	return rest
}

// Offline returns the streams whose stores are not configured. They return with those stores.
func (e *Engine) Offline() []OfflineStream { return e.offline.Load().named }

// OfflineEncrypted reports whether a stream is offline in an encrypted store, and returns that store's name. Offline
// cannot list such a stream, because the catalogue has only the hash of its label.
func (e *Engine) OfflineEncrypted(n Name) (store string, ok bool) {
	if hashes := e.offline.Load().hashes; len(hashes) > 0 {
		store, ok = hashes[LabelHash(n.label(layout.Messages))]
	}
	return store, ok
}

// OfflineEncryptedStores returns the stores that OfflineEncrypted can name, sorted. Internal use: only the server's
// health check needs it.
func (e *Engine) OfflineEncryptedStores() []string {
	return slices.Compact(slices.Sorted(maps.Values(e.offline.Load().hashes)))
}

// StaleReplica reports whether the configured stores have only a stale copy of a replica, which must not be opened. It
// returns the name of the store with the current one.
func (e *Engine) StaleReplica(id [15]byte) (store string, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	store, ok = e.staleReplicas[id]
	return store, ok
}

// MissingStore reports whether the catalogue places a stream or a replica in a store that is not configured, or is not
// loaded yet, and returns that store's name. Internal use: only the server's replication needs it.
func (e *Engine) MissingStore(id [15]byte) (store string, ok bool) {
	store = e.stores.Where(layout.StreamID(id).Log(layout.Messages))
	if store == "" {
		return "", false
	}
	return store, !slices.Contains(e.stores.Names(), store) || e.offline.Load().hasStore(store)
}

// LabelHash returns the SHA-256, in hexadecimal, that replaces the label of an encrypted log in the catalogue. The
// empty label stays empty.
func LabelHash(label string) string {
	if label == "" {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(label)))
}

// findOffline collects the streams that the catalogue places outside the configured stores.
func (e *Engine) findOffline(stores []string) {
	found := &offlineStreams{hashes: make(map[string]string)}
	e.stores.Placed(func(logID storage.LogID, store, label string) {
		if _, log := layout.SplitLogID(logID); log != layout.Messages || slices.Contains(stores, store) {
			return
		}
		if kind, account, stream, ok := layout.ParseLabel(label); ok {
			found.named = append(found.named, OfflineStream{Name{kind, account, stream}, store})
		} else if len(label) == 2*sha256.Size { // a LabelHash
			found.hashes[label] = store
		}
	})
	e.offline.Store(found)
}
