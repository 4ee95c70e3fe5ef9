package mirror

import (
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Stream is what a mirror or source needs from the stream that it copies into.
type Stream interface {
	Config() *api.StreamConfig
	Engine() *engine.Stream
	// Append validates a batch and submits it to the engine. needsIngest selects the messages that pass the ingest
	// transforms first. When a message is committed, the stream calls [Tag.Committed] on its tag.
	Append(b *engine.Batch, route intake.Route, needsIngest func(*engine.Message) bool)
}

// Set holds the workers of one stream. It is safe for concurrent use.
type Set struct {
	env    *env.Stream
	stream Stream

	// configured is the list of workers after the last Configure. Workers read it, for whom Configure may be waiting.
	configured atomic.Pointer[[]*worker]

	mu      sync.Mutex
	workers []*worker
	// inherited has the lists of predecessors that a Replacement has stored, by offset name, until the next Configure.
	// So a source that is removed before its first session knows their consumers.
	inherited map[string][]predecessor
	// resuming is set until the first Configure of a stream that existed before. Its upstreams may still have durable
	// consumers for it.
	resuming bool
}

// NewSet returns a set without workers. existed is true for a stream that comes from a store or a snapshot.
func NewSet(e *env.Stream, stream Stream, existed bool) *Set {
	return &Set{env: e, stream: stream, resuming: existed}
}

// Configure starts and removes workers to match a configuration. Those whose upstream is unchanged keep running.
func (s *Set) Configure(c *api.StreamConfig) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next []*worker
	for _, upstream := range c.Origins() {
		n := namingOf(upstream, upstream == c.Mirror, c.Sources)
		i := slices.IndexFunc(s.workers, func(w *worker) bool {
			return !w.replaced && w.naming == n && reflect.DeepEqual(w.upstream, upstream)
		})
		if i >= 0 {
			next = append(next, s.workers[i])
			s.workers = slices.Delete(s.workers, i, i+1)
			continue
		}
		w, err := s.startWorker(upstream, n)
		if err != nil {
			s.workers = append(s.workers, next...)
			return err
		}
		next = append(next, w)
	}
	for _, w := range s.workers {
		w.remove(next)
	}
	s.workers, s.resuming = next, false
	s.inherited = nil
	s.configured.Store(new(slices.Clone(next)))
	var offsets []string
	for _, w := range next {
		offsets = append(offsets, w.offsetName, w.offsetName+importedSuffix, w.offsetName+predecessorsSuffix,
			w.offsetName+restoredSuffix, w.offsetName+firstCopySuffix)
		if w.isMirror {
			offsets = append(offsets, mirrorOffset)
		}
	}
	s.stream.Engine().KeepSourceOffsets(append(offsets, wire.RosterOffset, wire.SchedulesCheckedOffset))
	return nil
}

// StreamDeleted stops all workers and deletes their durable consumers on the upstreams.
func (s *Set) StreamDeleted() { s.stopAll(func(w *worker) { w.remove(nil) }) }

// Close stops all workers. Their durable consumers stay for the next start.
func (s *Set) Close() { s.stopAll((*worker).close) }

func (s *Set) stopAll(stop func(*worker)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.workers {
		stop(w)
	}
	s.workers = nil
}

// ServesDirectGets reports whether the stream is a mirror that answers the direct gets of its upstream.
func (s *Set) ServesDirectGets() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.workers, func(w *worker) bool { return w.servesDirect.Load() })
}

// Conflict returns an error if the stream is a mirror that has stopped because its upstream uses sequences again.
func (s *Set) Conflict() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.workers {
		if err := w.conflict.Load(); err != nil {
			return err
		}
	}
	return nil
}

// Info returns the state of the mirror, or nil, and that of each source.
func (s *Set) Info() (mirror *api.SourceInfo, sources []*api.SourceInfo) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.workers {
		if w.isMirror {
			mirror = w.info()
		} else {
			sources = append(sources, w.info())
		}
	}
	return mirror, sources
}
