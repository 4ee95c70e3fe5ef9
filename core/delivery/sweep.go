package delivery

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/sublist"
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

	mu      sync.Mutex // guards the fields below
	sources map[*Source]struct{}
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
	w.mu.Lock()
	sources := slices.Collect(maps.Keys(w.sources))
	w.closed = 0
	w.mu.Unlock()
	for _, s := range sources {
		s.pruneDue.Store(true)
		s.tryPrune()
	}
}

// setSwept adds the source to those that sweeps visit, or removes it. The caller holds inUse.
func (s *Source) setSwept(swept bool) {
	if s.swept == swept {
		return
	}
	s.swept = swept
	w := &s.dispatcher.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	if swept {
		w.sources[s] = struct{}{}
	} else {
		delete(w.sources, s)
	}
}

// unlock ends the owner's use of the caches, and prunes them if a sweep has found them in use.
func (s *Source) unlock() {
	s.inUse.Unlock()
	if s.pruneDue.Load() {
		s.tryPrune()
	}
}

func (s *Source) tryPrune() {
	if !s.inUse.TryLock() {
		return
	}
	defer s.inUse.Unlock()
	due := s.pruneDue.Swap(false)
	switch {
	case !due || !s.swept || len(s.openSplits) > 0:
	case s.refersToEnded():
		s.dropCaches()
	default:
		s.matcher.cache.dropStale()
	}
}

// refersToEnded reports whether the caches may refer to a closed target or a replaced pipeline.
func (s *Source) refersToEnded() bool {
	if s.pipeline != nil && s.pipeline != s.dispatcher.transforms.Current() {
		return true
	}
	for t := range s.output.byTarget {
		if t.closed.Load() {
			return true
		}
	}
	return false
}

// dropCaches forgets all receivers and transforms. The caller holds inUse, outside a batch.
func (s *Source) dropCaches() {
	s.matcher.clearStageCaches()
	s.matcher.cache.clear()
	s.matcher.result = sublist.Result[*Subscription]{}
	s.importer = importer{source: s}
	s.returned = nil
	s.egress.forgetPipeline()
	s.egress.scratch = nil
	if s.shared != nil {
		s.shared.deferred.forgetReceivers()
	}
	s.pipeline, s.tenantContext = nil, nil
	o := &s.output
	o.byTarget, o.view = nil, nil
	o.renamed = destination{}
	s.setSwept(false)
}
