package engine

import (
	"context"
	"errors"
	"log/slog"

	"github.com/trellismq/trellis/plugins/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/engine/internal/checkpoint"
)

// AckSnapshots returns the snapshots of the stored consumers as text, by name. Equal snapshots mean equal states.
func (s *Stream) AckSnapshots() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	snapshots := make(map[string]string)
	for c := range s.consumers.log.storedLocked {
		snapshots[c.name] = ackstate.Describe(c.acks.Peek())
	}
	return snapshots
}

// OftenCheckpointed makes an engine write checkpoints after a few messages, on any store, and panic if one is unusable.
func (o Options) OftenCheckpointed() Options {
	o.checkpointTuning, o.treatAllPersistent = checkpoint.Tuning{ChunkMessages: 3, MinLogBytes: 200}, true
	o.Log = slog.New(strictHandler{slog.DiscardHandler})
	return o
}

// strictHandler panics when a checkpoint mismatch is logged.
type strictHandler struct{ slog.Handler }

func (strictHandler) Enabled(context.Context, slog.Level) bool { return true }

func (strictHandler) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if err, ok := a.Value.Any().(error); ok && errors.Is(err, checkpoint.ErrMismatch) {
			panic(err)
		}
		return true
	})
	return nil
}

func (h strictHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

// Messages visits the entries of the index.
func (s *Stream) Messages(visit func(seq uint64, subject []byte)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for m := range s.index.Messages(0, nil) {
		visit(m.Seq, s.index.Name(m.Subject))
	}
}

// Steps returns the number of index entries and consumers that the stream has visited. It first waits for the
// notifications of all earlier batches.
func (s *Stream) Steps() uint64 {
	for range 2 { // the callbacks of a batch run before its notifications, but after those of the previous one
		done := make(chan struct{})
		s.writer.afterPending(func() { close(done) })
		<-done
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index.Steps() + s.consumers.routes.steps
}

// SetMaxHeld replaces MaxHeld for one consumer, until its stream is opened again.
func (c *Consumer) SetMaxHeld(n int) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.selection.maxHeld = n
}

// CachedValueBytes returns the size of the value caches of all streams.
func (e *Engine) CachedValueBytes() int64 { return e.valueBudget.Used() }
