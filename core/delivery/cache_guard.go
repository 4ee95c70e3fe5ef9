package delivery

import (
	"sync"
	"sync/atomic"
)

// cacheGuard lets other goroutines find a source between its batches: a sweep, to prune its caches, and a change of
// routes, to wait for its output.
type cacheGuard struct {
	from  *profile
	batch *sourceBatch

	caches interface{ prune() } // the source

	// inUse keeps a sweep, which runs on another goroutine, from the pipeline and the caches. It also guards swept. The
	// owner holds it during a batch, Bind and Close.
	inUse    sync.Mutex
	swept    bool        // in sweeper.sources
	pruneDue atomic.Bool // the caches are to be pruned as soon as inUse is free; a sweep sets it too

	// routeEpoch is Dispatcher.routeEpoch at the start of the current or the last batch. Any goroutine may read it.
	routeEpoch atomic.Uint64
}

// setSwept adds the source to those that sweeps visit, or removes it. The caller holds inUse.
func (cg *cacheGuard) setSwept(swept bool) {
	if cg.swept == swept {
		return
	}
	cg.swept = swept
	w := &cg.from.dispatcher.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	if swept {
		w.sources[cg] = struct{}{}
	} else {
		delete(w.sources, cg)
	}
}

// unlock ends the owner's use of the caches, and prunes them if a sweep has found them in use.
func (cg *cacheGuard) unlock() {
	cg.inUse.Unlock()
	if cg.pruneDue.Load() {
		cg.tryPrune()
	}
}

func (cg *cacheGuard) tryPrune() {
	if !cg.inUse.TryLock() {
		return
	}
	defer cg.inUse.Unlock()
	due := cg.pruneDue.Swap(false)
	if due && cg.swept {
		cg.caches.prune()
	}
}
