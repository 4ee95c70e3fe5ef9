package engine

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock"
)

// Options is what an engine is made of.
type Options struct {
	Stores Stores
	Clock  clock.Clock  // default: the machine's
	Log    *slog.Logger // default: none

	pace pace
}

// Engine keeps the streams of a server. It is safe for concurrent use.
type Engine struct {
	stores  Stores
	clock   clock.Clock
	log     *slog.Logger
	tails   atomic.Int64 // bytes in the tails of all streams
	recent  atomic.Int64 // and in what they keep of what was asked for
	wheel   *clock.Wheel // on the same clock
	steps   sync.Pool    // of *step
	pace    pace
	running context.Context // ends with the engine
	end     context.CancelFunc
	tasks   sync.WaitGroup // what goes on without a caller

	mu      sync.Mutex
	streams map[identity]*Stream
	found   []*Stream // recovered, in the order of their creation
	absent  []Absent
	veiled  map[string]string // stores that are not there, by the veils of their streams; does not change
}

// Open makes an engine and finds the streams in its stores. Each of them serves as soon as it is adopted.
func Open(ctx context.Context, o Options) (*Engine, error) {
	e := &Engine{stores: o.Stores, clock: o.Clock, log: o.Log, pace: o.pace, streams: make(map[identity]*Stream)}
	if e.clock == nil {
		e.clock = clock.System()
	}
	if e.log == nil {
		e.log = slog.New(slog.DiscardHandler)
	}
	if e.pace == (pace{}) {
		e.pace = defaultPace
	}
	e.wheel = clock.NewWheel(e.clock)
	e.running, e.end = context.WithCancel(context.Background())
	if err := e.recover(ctx); err != nil {
		return nil, errors.Join(err, e.Close(ctx))
	}
	return e, nil
}

// Found are the streams that were in the stores when the engine was opened.
func (e *Engine) Found() []*Stream { return e.found }

// Streams are those that there are now, in no order.
func (e *Engine) Streams() []*Stream {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Values(e.streams))
}

// Absent are the streams that lie in stores which are not there. They are back when the engine is opened with them.
func (e *Engine) Absent() []Absent { return e.absent }

// ErrClosed: the engine was closed.
var ErrClosed = errors.New("engine was closed")

// Close ends the engine when all that was decided is durable. Its streams must not be used any more.
func (e *Engine) Close(ctx context.Context) error {
	e.mu.Lock()
	all := slices.Collect(maps.Values(e.streams))
	clear(e.streams)
	e.mu.Unlock()
	var errs []error
	for _, s := range all {
		s.checkpoint(ctx)
		errs = append(errs, s.close(ctx))
	}
	e.wheel.Close()
	e.end()
	e.tasks.Wait()
	for _, s := range all {
		errs = append(errs, s.disconnect(ctx))
	}
	return errors.Join(errs...)
}

// close has the stream refuse everything from now on, and returns when what it took before is durable.
func (s *Stream) close(ctx context.Context) error {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return nil // whoever waited was told
	}
	s.submitLocked()
	w := s.awaitLocked(s.position)
	s.stopped = ErrClosed
	s.mu.Unlock()
	return s.await(ctx, w)
}
