package importer

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Messages are written and read back in pages of at most this size.
const (
	pageMessages = 1024
	pageBytes    = 512 << 10
)

// writer appends the messages of a source. It is the engine's frontend for the new stream.
type writer struct {
	intake.Offline
	source   *Stream
	to       *engine.Stream
	progress func(bytes int64)

	batch      *engine.Batch // not submitted yet
	batchBytes int
	window     *intake.Window
	rejection  atomic.Pointer[error] // why the first rejected message was not stored
	chain      engine.Chain          // so that what is stored is always a prefix of the source
}

func newWriter(source *Stream, progress func(int64)) *writer {
	return &writer{source: source, progress: progress, window: intake.NewWindow(nil, nil)}
}

// Admit implements the engine's frontend. Account and server limits do not apply to data that exists already.
func (w *writer) Admit(_, _ int64) error { return nil }

// Settled implements the engine's frontend.
func (w *writer) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		for i := range b.Messages {
			if m := &b.Messages[i]; m.Outcome.Err != nil && w.rejection.Load() == nil {
				err := fmt.Errorf("storing message %d: %w", m.Seq, m.Outcome.Err)
				w.rejection.Store(&err)
			}
		}
		intake.Recycle(b)
	}
	w.window.Release(len(batches))
}

// copyMessages appends the messages that the stream does not have yet.
func (w *writer) copyMessages(ctx context.Context) error {
	held := w.to.State()
	w.progress(int64(held.Bytes))
	for r, err := range w.source.from.Messages(held.Last + 1) {
		if err != nil {
			return err
		}
		if w.add(r); len(w.batch.Messages) >= pageMessages || w.batchBytes >= pageBytes {
			if err := cmp.Or(ctx.Err(), w.submit()); err != nil {
				return err
			}
		}
	}
	return w.commit(ctx)
}

func (w *writer) add(r *natsstore.Record) {
	if w.batch == nil {
		w.batch = intake.NewBatch()
	}
	m := w.batch.Add(r.Subject, r.Header, r.Payload, nil)
	m.Seq, m.Time, m.ID, m.Chain = r.Seq, r.Time, header.Get(m.Header, wire.HeaderMsgID), &w.chain
	if config := w.source.Config; config.AllowMsgTTL && !config.Sealed {
		if ttl := header.Get(m.Header, wire.HeaderTTL); len(ttl) > 0 {
			m.TTL, _ = wire.ParseTTL(ttl) // an invalid TTL had no effect in nats-server either
		}
	}
	w.batchBytes += r.Size
}

// submit hands the batch to the engine, and returns the rejection of an earlier message if there was one.
func (w *writer) submit() error {
	if b := w.batch; b != nil {
		w.progress(int64(w.batchBytes))
		w.batch, w.batchBytes = nil, 0
		w.window.Acquire(b)
		w.to.Append(b)
	}
	if err := w.rejection.Load(); err != nil {
		return *err
	}
	return nil
}

// commit submits the batch and waits for the outcome of every message.
func (w *writer) commit(ctx context.Context) error {
	if err := w.submit(); err != nil {
		return err
	}
	if err := w.to.Barrier(ctx); err != nil {
		return err
	}
	w.window.Wait()
	return w.submit()
}

// restoreEnd sets the last sequence and its time if that message is gone. Only a message can carry a time, so it stores
// a placeholder and removes it.
func (w *writer) restoreEnd(ctx context.Context) error {
	end := w.source.from.State
	if w.to.State().Last >= end.Last || end.LastTime == 0 {
		return w.to.Skip(ctx, end.Last)
	}
	w.add(&natsstore.Record{Seq: end.Last, Time: end.LastTime, Subject: []byte("placeholder")})
	if err := w.commit(ctx); err != nil {
		return err
	}
	return w.to.Remove(ctx, end.Last, false)
}
