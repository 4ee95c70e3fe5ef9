package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A replica moves to another store of its server with the markers and the commit point of move.go. Its messages are
// copied from the store, which holds only what is committed, so the replica may lead, follow or change its role
// meanwhile. The other logs and the documents must stay equal to those of the other replicas, and are copied verbatim
// once the replica and its group are closed.

var errMoveOutdated = errors.New("the replica was reloaded or has caught up during the copy")

// ReplicaMove is one attempt to move a replica to another store. Call Copy until it succeeds, then Finish, and in any
// case Close, one at a time. Internal use: only the server's replication needs it.
type ReplicaMove struct {
	move
	replica  *Replica
	from     string
	erasures uint64 // of the replica when the copy began
	begun    bool   // the stores may have markers
	outdated atomic.Bool

	mu      sync.Mutex
	removed []storage.Range // from the source since the last pass
}

// NewMove prepares a move of the replica to a store. The previous one must be closed.
func (r *Replica) NewMove(store string) *ReplicaMove {
	settings := r.stream.Settings()
	return &ReplicaMove{
		stream: r.stream, to: store, compress: settings.Compress, replica: r, from: settings.Store,
	}
}

// noteRemovals records the removals of a batch that the store has applied, if a copy is in progress.
func (r *Replica) noteRemovals(removed []storage.Range) {
	if m := r.move.Load(); m != nil && len(removed) > 0 {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.removed = append(m.removed, removed...)
	}
}

// outdateMove fails a copy in progress, because the store has changed by other means than batches.
func (r *Replica) outdateMove() {
	if m := r.move.Load(); m != nil {
		m.outdated.Store(true)
	}
}

func (r *Replica) erasures() uint64 {
	r.stream.mu.Lock()
	defer r.stream.mu.Unlock()
	return r.checker.Erasures
}

// Copy copies the messages while the replica runs, and returns when the copy lacks few of them.
func (m *ReplicaMove) Copy(ctx context.Context) error {
	if !m.begun {
		if err := m.begin(ctx); err != nil {
			return err
		}
	}
	for range maxMovePasses {
		before := m.copied
		if _, err := m.pass(ctx); err != nil {
			return err
		}
		if m.copied-before <= finalPassMessages {
			break
		}
	}
	return m.target.Flush(ctx) // so that little is left to sync while the group is closed
}

// begin writes the marker to both stores, creates the message log in the target, and starts tracking removals.
func (m *ReplicaMove) begin(ctx context.Context) (err error) {
	s := m.stream
	m.opened, err = s.engine.stores.Open(ctx, m.to)
	if err != nil {
		return err
	}
	m.target = numbered(&m.opened)
	if err := cmp.Or(m.opened.Opening.Unwritable, m.checkTarget()); err != nil {
		return err
	}
	if m.opened.Opening.Gauge.Crowded() {
		return errTargetFull
	}
	m.download = s.downloadInto(&m.opened)
	m.begun = true
	if err := m.target.DiscardAll(ctx, s.id); err != nil {
		return err
	}
	marker := storeio.PutDocument(s.id.MoveKey(), nil, 1)
	if err := m.target.Apply(ctx, append(s.createLogOps(layout.Messages), marker)...); err != nil {
		return err
	}
	m.erasures = m.replica.erasures()
	m.replica.move.Store(m)
	return m.replica.local.Apply(ctx, marker)
}

// pass repeats in the target the appends and removals since the last pass. It returns the source's state before them.
func (m *ReplicaMove) pass(ctx context.Context) (storage.LogState, error) {
	s, log := m.stream, m.stream.id.Log(layout.Messages)
	source, err := s.store.logState(ctx, s, layout.Messages)
	if err != nil {
		return source, err
	}
	if m.outdated.Load() {
		return source, errMoveOutdated
	}
	if err := m.copyMessages(ctx, s.moveReader(), source.Last); err != nil {
		return source, err
	}
	m.mu.Lock()
	removed := m.removed
	m.removed = nil
	m.mu.Unlock()
	sortRanges(removed)
	erase := m.replica.erasures() != m.erasures // the copy may have a message that was deleted securely
	for ranges := range slices.Chunk(removed, maxRemovedRanges) {
		op := storage.Op{Kind: storage.Remove, Log: log, Ranges: ranges, Erase: erase}
		if err := m.target.Write(ctx, storage.Deferred, op); err != nil {
			return source, err
		}
	}
	var ops []storage.Op
	if erase && source.First > 1 {
		head := []storage.Range{{First: 1, Last: source.First - 1}}
		ops = append(ops, storage.Op{Kind: storage.Remove, Log: log, Ranges: head, Erase: true})
	}
	return source, m.target.Write(ctx, storage.Deferred, append(ops, storeio.TruncateBefore(log, source.First))...)
}

// Finish is Detach, but also completes the copy and makes it the stored replica. The group must be closed. adapt may
// change each of the group's documents on its way. After an error, Engine.Replicas says where the replica is.
func (m *ReplicaMove) Finish(ctx context.Context, adapt func(*storage.Document) error) error {
	return m.replica.detach(ctx, func() error {
		messages, err := m.pass(ctx)
		if err != nil {
			return err
		}
		if err := m.completeLog(ctx, layout.Messages, &messages); err != nil {
			return err
		}
		if err := m.copyOtherLogs(ctx); err != nil {
			return err
		}
		if err := m.copyDocuments(ctx, adapt); err != nil {
			return err
		}
		return m.commit(ctx)
	})
}

// completeLog gives a log of the target the last sequence of its source, and compares their totals.
func (m *ReplicaMove) completeLog(ctx context.Context, log layout.Log, source *storage.LogState) error {
	id := m.stream.id.Log(log)
	target, err := storeio.LogState(ctx, &m.target, id)
	switch {
	case target == nil:
		return cmp.Or(err, storage.ErrNoLog)
	case target.Count != source.Count || target.Bytes != source.Bytes || target.Last > source.Last:
		return fmt.Errorf("the copy of log %d has %d records of %d bytes up to %d, the replica %d of %d up to %d",
			log, target.Count, target.Bytes, target.Last, source.Count, source.Bytes, source.Last)
	case target.Last == source.Last:
		return nil
	}
	last := []storage.Range{{First: source.Last, Last: source.Last}} // it was removed before it was copied
	return m.target.Write(ctx, storage.Deferred,
		storage.Op{Kind: storage.Append, Log: id, Records: []storage.Record{{Seq: source.Last}}},
		storage.Op{Kind: storage.Remove, Log: id, Ranges: last})
}

func (m *ReplicaMove) copyOtherLogs(ctx context.Context) error {
	logs, err := streamLogs(ctx, m.replica.local, m.stream.id)
	if err != nil {
		return err
	}
	for i := range logs {
		if _, log := layout.SplitLogID(logs[i].ID); log != layout.Messages {
			if err := m.copyLog(ctx, log, &logs[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *ReplicaMove) copyLog(ctx context.Context, log layout.Log, source *storage.LogInfo) error {
	create := storage.Op{Kind: storage.Create, Log: source.ID, Label: source.Label}
	if log != layout.Raft { // an encrypted source has no labels
		create.Label = m.stream.name.label(log)
	}
	start := storeio.TruncateBefore(source.ID, source.First)
	if err := m.target.Write(ctx, storage.Deferred, create, start); err != nil {
		return err
	}
	var scratch storage.Frame
	copyPage := func(page []storage.Record) error {
		op := storage.Op{Kind: storage.Append, Log: source.ID, Records: page}
		if err := m.target.Write(ctx, storage.Deferred, op); err != nil {
			return err
		}
		return m.verify(ctx, source.ID, page, &scratch)
	}
	if err := storage.EachRecord(ctx, m.replica.local, source.ID, storage.Range{First: 1}, copyPage); err != nil {
		return err
	}
	return m.completeLog(ctx, log, &source.LogState)
}

// copyDocuments writes the replica's own document last, so a copy that has it is complete.
func (m *ReplicaMove) copyDocuments(ctx context.Context, adapt func(*storage.Document) error) error {
	id, source := m.stream.id, m.replica.local
	documents, err := storeio.Documents(ctx, source, id.GroupPrefix())
	if err != nil {
		return err
	}
	for i := range documents {
		if err := adapt(&documents[i]); err != nil {
			return err
		}
	}
	consumers, err := storeio.Documents(ctx, source, id.ConsumerKey(""))
	if err != nil {
		return err
	}
	documents = append(documents, consumers...)
	for _, key := range [...][]byte{id.CheckKey(), id.ReplicaKey()} {
		d, err := storeio.Document(ctx, source, key)
		if err != nil {
			return err
		}
		if d != nil {
			documents = append(documents, *d)
		}
	}
	return m.putDocuments(ctx, documents)
}

// putDocuments writes documents in batches of about a megabyte.
func (m *ReplicaMove) putDocuments(ctx context.Context, documents []storage.Document) error {
	var ops []storage.Op
	size := 0
	for i, d := range documents {
		ops = append(ops, storage.Op{Kind: storage.Put, Document: d})
		size += len(d.Key) + len(d.Value)
		if size < maxReplicatedBatchBytes && i < len(documents)-1 {
			continue
		}
		if err := m.target.Write(ctx, storage.Deferred, ops...); err != nil {
			return err
		}
		ops = nil
		size = 0
	}
	return nil
}

// commit makes the copy durable, and points the catalogue at it. Close enters the other logs.
func (m *ReplicaMove) commit(ctx context.Context) error {
	s, e := m.stream, m.stream.engine
	arrived, err := e.arrivals.begin(s, m.to)
	if err != nil {
		return err
	}
	defer arrived()
	if err := m.target.Flush(ctx); err != nil {
		return err
	}
	if err := s.place(layout.Messages, m.to); err != nil { // the entry may have been written
		return errors.Join(err, s.place(layout.Messages, m.from))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.storedReplicas[s.id] = StoredReplica{ID: s.id, Name: s.name, Store: m.to}
	return nil
}

// Close deletes the copy that is stale: the old one if Finish has succeeded, and otherwise the new one. After an error
// the next start does that. It must precede the deletion of the replica.
func (m *ReplicaMove) Close(ctx context.Context) error {
	defer m.download.release()
	m.replica.move.Store(nil)
	if m.opened.Store != nil {
		_ = storeio.Close(ctx, m.opened) // what counts was synced by Finish
	}
	if !m.begun {
		return nil
	}
	return m.stream.engine.cleanUpMove(ctx, m.stream.id, m.to, m.from)
}
