package storeio

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
)

// Session numbers the batches that one writer sends to a store. It is not safe for concurrent use.
type Session struct {
	storage.Store
	Epoch  uint64 // of the store's last opening
	Number uint64 // of the last batch that the store accepted in this epoch
}

// Send submits b as the session's next batch. The store calls done only if Send returns nil.
func (s *Session) Send(b *storage.Batch, done func(error)) error {
	b.Epoch, b.Number = s.Epoch, s.Number+1
	err := s.Submit(b, done)
	if err == nil {
		s.Number++
	}
	return err
}

// Apply writes ops as one batch and returns when it is durable.
func (s *Session) Apply(ctx context.Context, ops ...storage.Op) error {
	return s.Write(ctx, storage.Durable, ops...)
}

// Write writes ops as one batch and returns when the store reports it done.
func (s *Session) Write(ctx context.Context, durability storage.Durability, ops ...storage.Op) error {
	if len(ops) == 0 {
		return nil
	}
	result, batch := make(chan error, 1), storage.Batch{Durability: durability, Ops: ops}
	for {
		err := s.Send(&batch, func(err error) { result <- err })
		if err == nil {
			break
		}
		if !errors.Is(err, storage.ErrBusy) {
			return err
		}
		if err := s.Sync(ctx); err != nil {
			return err
		}
	}
	if durability == storage.Durable {
		_ = s.Sync(ctx) // a failure is reported through result
	}
	return <-result
}

// Flush makes what was written survive a power loss, even if the store syncs only at intervals.
func (s *Session) Flush(ctx context.Context) error { return s.Sync(flush.Request(ctx)) }

// Discard deletes all logs and documents of a stream from the store.
func (s *Session) Discard(ctx context.Context, id layout.StreamID) error {
	logs, err := s.Logs(ctx, id.Log(0), int(layout.Checkpoints)+1)
	if err != nil {
		return err
	}
	var ops []storage.Op
	for _, l := range logs {
		if owner, log := layout.SplitLogID(l.ID); owner == id && log <= layout.Checkpoints {
			ops = append(ops, storage.Op{Kind: storage.Drop, Log: l.ID})
		}
	}
	consumers, err := Documents(ctx, s, id.ConsumerKey(""))
	if err != nil {
		return err
	}
	for i := range consumers {
		ops = append(ops, DeleteDocument(consumers[i].Key))
	}
	for _, key := range [...][]byte{id.StreamKey(), id.ReplicaKey(), id.CheckKey(), id.MoveKey()} {
		ops = append(ops, DeleteDocument(key))
	}
	return s.Apply(ctx, ops...)
}

// DiscardAll is Discard, but first deletes the Raft state, which belongs to the stream's group.
func (s *Session) DiscardAll(ctx context.Context, id layout.StreamID) error {
	ops, err := s.DiscardRaftOps(ctx, id)
	if err != nil {
		return err
	}
	if err := s.Write(ctx, storage.Deferred, ops...); err != nil {
		return err
	}
	return s.Discard(ctx, id)
}

// DiscardRaftOps returns the operations that delete what the store has of a stream's Raft state.
func (s *Session) DiscardRaftOps(ctx context.Context, id layout.StreamID) ([]storage.Op, error) {
	documents, err := Documents(ctx, s, id.GroupPrefix())
	if err != nil {
		return nil, err
	}
	raft, err := LogState(ctx, s, id.Log(layout.Raft))
	if err != nil {
		return nil, err
	}
	var ops []storage.Op
	for i := range documents {
		ops = append(ops, DeleteDocument(documents[i].Key))
	}
	if raft != nil {
		ops = append(ops, storage.Op{Kind: storage.Drop, Log: id.Log(layout.Raft)})
	}
	return ops, nil
}

// Close ends a session of a store.
func Close(ctx context.Context, session storage.Store) error {
	_, err := session.Close(ctx)
	return err
}

// DeleteDocument returns the operation that deletes a document if it exists.
func DeleteDocument(key []byte) storage.Op {
	return storage.Op{Kind: storage.Delete, Document: storage.Document{Key: key}}
}

// TruncateBefore returns the operation that removes the records of a log below seq.
func TruncateBefore(log storage.LogID, seq uint64) storage.Op {
	return storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: seq}
}

// PutDocument returns the operation that writes a document.
func PutDocument(key, value []byte, revision uint64) storage.Op {
	return storage.Op{Kind: storage.Put, Document: storage.Document{Key: key, Value: value, Revision: revision}}
}

// Document returns the document with a key, or nil.
func Document(ctx context.Context, store storage.Reader, key []byte) (*storage.Document, error) {
	found, err := store.Documents(ctx, key, append(slices.Clone(key), 0), 1)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	return &found[0], nil
}

// LogState returns the state of a log, or nil if it does not exist.
func LogState(ctx context.Context, store storage.Reader, log storage.LogID) (*storage.LogState, error) {
	found, err := store.Logs(ctx, log, 1)
	if err != nil || len(found) == 0 || found[0].ID != log {
		return nil, err
	}
	return &found[0].LogState, nil
}

// Documents returns all documents whose keys begin with prefix.
func Documents(ctx context.Context, store storage.Reader, prefix []byte) (all []storage.Document, err error) {
	const pageSize = 256
	from, to := prefix, slices.Clone(prefix)
	to[len(to)-1]++
	for {
		page, err := store.Documents(ctx, from, to, pageSize)
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if len(page) < pageSize {
			return all, nil
		}
		from = append(slices.Clone(page[pageSize-1].Key), 0)
	}
}
