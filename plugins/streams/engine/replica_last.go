package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/epochs"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file is for a replica that may be, or become, the last copy of its stream.

// ScrubState is Scrub for everything but the messages. It is safe for concurrent use.
func (r *Replica) ScrubState(ctx context.Context) error {
	id := r.stream.id
	for _, log := range [...]layout.Log{layout.Consumers, layout.Metadata} {
		if err := r.scrubLog(storage.WithUncachedPass(ctx), log); err != nil {
			return err
		}
	}
	_, consumersErr := storeio.Documents(ctx, r.local, id.ConsumerKey(""))
	_, streamErr := storeio.Document(ctx, r.local, id.ReplicaKey())
	return errors.Join(consumersErr, streamErr)
}

func (r *Replica) scrubLog(ctx context.Context, log layout.Log) error {
	var repaired catchup.Damage
	for {
		err := r.stream.eachRecord(ctx, log, 1, func(*storage.Record) error { return nil })
		damage, ok := catchup.DamageIn(err)
		if !ok || damage == repaired {
			return err
		}
		_, _ = r.repair(ctx, damage) // the next read tells
		repaired = damage
	}
}

// CheckReplaceable has another replica read, and so repair, all the messages that this one is about to discard.
func (r *Replica) CheckReplaceable(ctx context.Context, fetch func(context.Context, []byte) ([]byte, error)) error {
	messages, err := storeio.LogState(ctx, r.local, r.stream.id.Log(layout.Messages))
	if messages == nil {
		return err
	}
	return r.copier(fetch).CheckReplaceable(ctx, storage.Range{First: 1, Last: messages.Last})
}

// LastSequences returns the last sequence in the store, and the last one after batches that were not followed yet. With
// contiguous, their messages count only up to the first gap. It is safe for concurrent use.
func (r *Replica) LastSequences(
	ctx context.Context, batches iter.Seq2[[]storage.Op, error], contiguous bool,
) (stored, logged uint64, err error) {
	messages, err := storeio.LogState(ctx, r.local, r.stream.id.Log(layout.Messages))
	if messages == nil {
		return 0, 0, err
	}
	logged = messages.Last
	for ops, err := range batches {
		if err != nil {
			return 0, 0, err
		}
		logged = lastAfter(r.stream.id, ops, logged, contiguous)
	}
	return messages.Last, logged, nil
}

// lastAfter returns the last sequence of a stream after a batch. With contiguous, it stops at the first gap.
func lastAfter(id layout.StreamID, ops []storage.Op, last uint64, contiguous bool) uint64 {
	for _, record := range appendedAfter(id, ops, last) {
		if !contiguous || record.Seq == last+1 {
			last = record.Seq
		}
	}
	return last
}

// appendedAfter returns the messages of a batch whose sequences are above last.
func appendedAfter(id layout.StreamID, ops []storage.Op, last uint64) (records []storage.Record) {
	for i := range ops {
		if op := &ops[i]; op.Kind == storage.Append && op.Log == id.Log(layout.Messages) {
			records = append(records, op.Records...)
		}
	}
	return slices.DeleteFunc(records, func(record storage.Record) bool { return record.Seq <= last })
}

// KeepPartial is Salvage after a CatchUp that cannot be finished. The stream keeps the messages in its store and those
// of the batches that it has not followed. It gets the given settings if the copy has discarded its own. A consumer
// whose state was not copied starts again at the first message.
func (r *Replica) KeepPartial(
	ctx context.Context, settings Settings, config []byte, batches iter.Seq2[[]storage.Op, error],
) error {
	if err := r.completeDocument(ctx, settings, config); err != nil {
		return err
	}
	if err := r.storeEpochs(ctx, epochs.List{newEpoch(1)}); err != nil { // it may never have had some messages
		return err
	}
	if err := r.keepMessages(ctx, batches); err != nil {
		return err
	}
	if err := r.markRescued(ctx); err != nil {
		return err
	}
	if err := r.Salvage(ctx); err != nil {
		return err
	}
	if err := r.saveConsumers(ctx); err != nil {
		return err
	}
	if err := r.Reload(ctx); err != nil {
		return err
	}
	state := r.stream.State()
	r.stream.logger().Warn("Kept an unfinished copy of the stream; consumers may be missing or deliver messages again",
		"messages", state.Messages, "last", state.Last)
	return nil
}

// completeDocument replaces the placeholder that a copy has put in place of the stream's document.
func (r *Replica) completeDocument(ctx context.Context, settings Settings, config []byte) error {
	s := r.stream
	d, err := storeio.Document(ctx, r.local, s.id.ReplicaKey())
	if d == nil {
		return cmp.Or(err, ErrIncomplete)
	}
	document, err := decodeDocument[streamDocument](d)
	if err != nil || !document.Incomplete {
		return err
	}
	messages, err := s.store.logState(ctx, s, layout.Messages)
	if err != nil {
		return err
	}
	settings.Created = time.Time{}
	ops := []storage.Op{r.initialDocumentOp(settings, config, false)}
	if messages.Count == 0 && messages.Last+1 < settings.FirstSequence {
		ops = append(ops, storeio.TruncateBefore(s.id.Log(layout.Messages), settings.FirstSequence))
	}
	return r.local.Apply(ctx, ops...)
}

// keepMessages appends those messages of the batches that are later than the store's.
func (r *Replica) keepMessages(ctx context.Context, batches iter.Seq2[[]storage.Op, error]) error {
	s := r.stream
	messages, err := s.store.logState(ctx, s, layout.Messages)
	if err != nil {
		return err
	}
	err = writeAppended(ctx, r.local, s.id, s.id, messages.Last, batches)
	if err != nil {
		return err
	}
	return r.local.Apply(ctx, s.noOp())
}

// writeAppended writes the messages that batches append to one stream after a sequence to another, or the same. They
// become durable with the next durable write.
func writeAppended(
	ctx context.Context, store *storeio.Local, from, to layout.StreamID, last uint64,
	batches iter.Seq2[[]storage.Op, error],
) error {
	for ops, err := range batches {
		if err != nil {
			return err
		}
		records := appendedAfter(from, ops, last)
		if len(records) == 0 {
			continue
		}
		last = records[len(records)-1].Seq
		op := storage.Op{Kind: storage.Append, Log: to.Log(layout.Messages), Records: records}
		if err := store.Write(ctx, storage.Deferred, op); err != nil {
			return err
		}
	}
	return nil
}

// markRescued records the last message of an unfinished copy. The consumers that need these messages may be missing, so
// interest retention keeps them until a consumer has released them.
func (r *Replica) markRescued(ctx context.Context) error {
	s := r.stream
	d, err := storeio.Document(ctx, r.local, s.id.ReplicaKey())
	if d == nil {
		return cmp.Or(err, ErrIncomplete)
	}
	document, err := decodeDocument[streamDocument](d)
	if err != nil || document.Settings.Retention != Interest {
		return err
	}
	messages, err := s.store.logState(ctx, s, layout.Messages)
	if err != nil {
		return err
	}
	document.RescuedTo = messages.Last
	document.TrueRescuedTo = nil
	value, err := json.Marshal(document)
	if err != nil {
		return err
	}
	return r.local.Apply(ctx, storeio.PutDocument(d.Key, value, d.Revision))
}

// saveConsumers writes a snapshot of each loaded consumer. Without one in the log, its later changes would not count.
func (r *Replica) saveConsumers(ctx context.Context) error {
	for _, ops := range r.snapshotConsumers() {
		if err := r.local.Write(ctx, storage.Deferred, ops...); err != nil {
			return err
		}
	}
	return r.local.Apply(ctx, r.stream.noOp())
}

// snapshotConsumers returns one batch for each loaded consumer, with its snapshot and its document.
func (r *Replica) snapshotConsumers() (batches [][]storage.Op) {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.consumers.sortedLocked() {
		wb := writeBatch{stream: s}
		s.consumers.log.saveLocked(&wb, c)
		records := []storage.Record{s.consumers.log.nextRecordLocked(wb.consumerRecord)}
		snapshot := storage.Op{Kind: storage.Append, Log: s.id.Log(layout.Consumers), Records: records}
		batches = append(batches, append(wb.extraOps, snapshot))
	}
	return batches
}
