package engine

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"strings"

	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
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
// Nearly all of an index is in pages, of which only one is in memory.
func (o Options) OftenCheckpointed() Options {
	o.checkpointTuning = checkpoint.Tuning{
		ChunkMessages: 3, ChunkBytes: 16 << 20, MinLogBytes: 200, PageMessages: 3, MinExtent: 2, MaxExtent: 8,
	}
	o.indexCache, o.treatAllPersistent = pagecache.New(1), true
	o.Log = slog.New(strictHandler{slog.DiscardHandler})
	return o
}

// WithIndexCache sets the budget for pages, in bytes.
func (o Options) WithIndexCache(limit int64) Options {
	o.indexCache = pagecache.New(limit)
	return o
}

// EvictPages drops the stream's pages from the cache.
func (s *Stream) EvictPages() { s.evictPages() }

// InLockedLoad reports whether the caller, a store's Read, supplies a page to an index whose stream is locked. Trying
// the lock would not tell, since other goroutines take it too.
func InLockedLoad() bool { return !strings.Contains(string(debug.Stack()), "engine.readPages(") }

// WithoutPages makes an engine keep all of each index in memory, and in chunks of its checkpoint log.
func (o Options) WithoutPages() Options {
	o.checkpointTuning.MaxExtent = 0
	return o
}

// OnlyIfPersistent leaves volatile stores without checkpoints, as outside tests.
func (o Options) OnlyIfPersistent() Options {
	o.treatAllPersistent = false
	return o
}

// Paged returns how many messages of the stream are in pages of the index.
func (s *Stream) Paged() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index.Paged()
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

// ReleaseLogEntries returns the size of what the consumer keeps in memory about released keys.
func (c *Consumer) ReleaseLogEntries() int {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return len(c.selection.releases.serials) + len(c.selection.releases.queue)
}

// CachedValueBytes returns the size of the value caches of all streams.
func (e *Engine) CachedValueBytes() int64 { return e.valueBudget.Used() }
