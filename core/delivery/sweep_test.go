package delivery

import (
	"sync"
	"testing"
)

// A connection flushes when it fails or ends, outside any batch. Only the race detector sees a conflict.
func TestFlushBetweenBatchesLeavesTheCachesToTheSweep(t *testing.T) {
	t.Parallel()
	var d Dispatcher
	d.sweeper.sources = make(map[*cacheGuard]struct{})
	var s Source
	s.Init(&d, SourceConfig{Kind: KindClient})
	var departed Target
	departed.closed.Store(true)
	s.deliverer.output.stagedFor(&departed)
	s.deliverer.output.view, s.egress.scratch = new(Message), new(Message)
	s.guard.setSwept(true)

	var both sync.WaitGroup
	both.Go(d.sweeper.sweep)
	both.Go(s.Flush)
	both.Wait()

	if s.deliverer.output.byTarget != nil || s.deliverer.output.view != nil {
		t.Error("the source still refers to the closed target")
	}
}
