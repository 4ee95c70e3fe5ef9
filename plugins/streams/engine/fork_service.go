package engine

import (
	"bytes"
	"cmp"
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/sdk/storage"
)

// forkService implements fork.Service.
type forkService struct{ engine *Engine }

var _ fork.Service = forkService{}

// Forks returns a value of an internal type. Internal use: only the server's replication needs it.
func (e *Engine) Forks() any { return forkService{e} }

// Keep implements fork.Service.
func (f forkService) Keep(ctx context.Context, local fork.Copy, survivor fork.Survivor) error {
	session, err := f.engine.stores.Open(ctx, local.Store)
	if err != nil {
		return err
	}
	defer session.Close(ctx) //nolint:errcheck // its last write was durable
	if session.Description.Capabilities&storage.Persistent == 0 {
		return nil
	}
	k := forkKeeper{
		engine: f.engine, local: local, survivor: survivor,
		limits: session.Description.Limits, gauge: session.Opening.Gauge,
	}
	k.copier = catchup.Copier{
		ID: local.ID, Store: storeio.NewLocal(numbered(&session)), Fetch: survivor.Fetch,
		BatchBytes: min(cmp.Or(k.limits.Batch/2, maxReplicatedBatchBytes), maxReplicatedBatchBytes),
	}
	return k.run(ctx)
}

// MarkListed implements fork.Service.
func (f forkService) MarkListed(ctx context.Context, local fork.Copy) error {
	session, err := f.engine.stores.Open(ctx, local.Store)
	if err != nil {
		return err
	}
	defer session.Close(ctx) //nolint:errcheck // its write was durable
	store := storeio.NewLocal(numbered(&session))
	d, err := readableDocument(ctx, store, local.ID)
	if d == nil {
		return err
	}
	return editDocument(ctx, store, d, func(document *streamDocument) { document.Listed = true })
}

// keepBeyond is Keep for a stream whose survivor is in another store of this server.
func (f forkService) keepBeyond(ctx context.Context, s *Stream, store string) error {
	session, err := f.engine.stores.Open(ctx, store)
	if err != nil {
		return err
	}
	defer storeio.Close(ctx, session) //nolint:errcheck // it was only read
	source := catchup.Source{ID: s.id, Store: session}
	fetch := func(ctx context.Context, request []byte) ([]byte, error) {
		return source.AnswerComparison(ctx, request, s.id.StreamKey())
	}
	local := fork.Copy{ID: s.id, Name: s.name, Store: s.Settings().Store}
	return f.Keep(ctx, local, fork.Survivor{Fetch: fetch, Relation: fork.Unknown})
}

// Answer implements fork.Service.
func (f forkService) Answer(ctx context.Context, id [15]byte, request []byte) ([]byte, error) {
	s := f.find(id)
	if s == nil {
		return nil, ErrClosed
	}
	source := catchup.Source{ID: s.id, Store: copyReader{&s.store, s, s.dropLost}}
	return source.AnswerComparison(ctx, request, s.documentKey())
}

// StoreLogged implements fork.Service.
func (f forkService) StoreLogged(ctx context.Context, id [15]byte, batches fork.Batches) error {
	s := f.find(id)
	if s == nil || s.replica == nil {
		return ErrClosed
	}
	document, err := lastDocumentIn(batches, s.id.ReplicaKey())
	if err == nil && len(document.Epochs) > 0 { // first, or the messages could pass for an earlier writer's
		err = s.replica.storeEpochs(ctx, document.Epochs)
	}
	if err != nil && !isDamage(err) { // a damaged document proves nothing
		return err
	}
	return s.replica.keepMessages(ctx, batches)
}

// lastDocumentIn returns the last document of a stream that batches write, or an empty one.
func lastDocumentIn(batches fork.Batches, key []byte) (last streamDocument, _ error) {
	for ops, err := range batches {
		for i := 0; i < len(ops) && err == nil; i++ {
			if op := &ops[i]; op.Kind == storage.Put && bytes.Equal(op.Document.Key, key) {
				last, err = decodeDocument[streamDocument](&op.Document)
			}
		}
		if err != nil {
			return last, err
		}
	}
	return last, nil
}

// find returns an open stream or replica, or nil.
func (f forkService) find(id layout.StreamID) *Stream {
	e := f.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if r := e.replicas[id]; r != nil {
		return r.stream
	}
	return e.streams[id]
}
