package delivery

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
)

// A source's caches refer to its receivers, and so to their whole connections, and to the pipeline of transforms. The
// source may be idle for months, so a sweep removes these references once their objects have ended.

const (
	// sweepDelay is the time from the end of an object to the next sweep.
	sweepDelay = 2 * time.Second
	// A sweep begins at once after minSweepBatch targets have closed, or one for every sourcesPerClose sources.
	minSweepBatch, sourcesPerClose = 256, 16
)

// sweeper knows the sources that have caches.
type sweeper struct {
	clock *timing.Clock
	timer clock.Timer
	armed atomic.Bool

	crowds crowdTable // emptied by each sweep

	mu      sync.Mutex // guards the fields below
	sources map[*cacheGuard]struct{}
	closed  int // targets since the last sweep
}

// schedule makes sure that a sweep follows.
func (w *sweeper) schedule() {
	if w.armed.Load() {
		return
	}
	first := w.armed.CompareAndSwap(false, true)
	if first {
		w.clock.Arm(&w.timer, sweepDelay, func(time.Time) {
			w.armed.Store(false)
			go w.sweep()
		})
	}
}

func (w *sweeper) targetClosed() {
	w.mu.Lock()
	w.closed++
	due := w.closed >= minSweepBatch+len(w.sources)/sourcesPerClose
	if due {
		w.closed = 0
	}
	w.mu.Unlock()
	if due {
		go w.sweep()
	}
	w.schedule()
}

func (w *sweeper) sweep() {
	w.crowds.clear()
	w.mu.Lock()
	sources := slices.Collect(maps.Keys(w.sources))
	w.closed = 0
	w.mu.Unlock()
	for _, guard := range sources {
		guard.pruneDue.Store(true)
		guard.tryPrune()
	}
}

// hasCaches reports whether the source refers to transforms or receivers.
func (s *Source) hasCaches() bool {
	return s.batch.pipeline != nil || s.deliverer.output.byTarget != nil || s.matcher.cache.entries != nil ||
		s.builder.hasCrowds
}

// prune frees what the caches need not keep. The caller holds inUse, outside a batch.
func (s *Source) prune() {
	switch {
	case len(s.peerInput.openSplits) > 0:
	case s.refersToEnded():
		s.dropCaches()
	default:
		s.matcher.cache.dropStale()
	}
}

// refersToEnded reports whether the caches may refer to a closed target or a replaced pipeline. Crowds are not
// searched for that, since they are quickly found again.
func (s *Source) refersToEnded() bool {
	return s.builder.hasCrowds || s.batch.hasReplacedPipeline() || s.deliverer.output.refersToClosed()
}

// dropCaches forgets all receivers and transforms. The caller holds inUse, outside a batch.
func (s *Source) dropCaches() {
	s.matcher.dropCaches()
	s.builder.dropCaches()
	s.importer.dropCaches()
	s.egress.dropCaches()
	s.deferrer.queue.forgetReceivers()
	s.batch.forgetPipeline()
	s.deliverer.output.dropCaches()
	s.guard.setSwept(false)
}
