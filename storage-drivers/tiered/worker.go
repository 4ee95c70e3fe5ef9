package tiered

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// Times in ticks.
const (
	maxBackoffTicks = 4  // between two passes that fail
	probeTicks      = 30 // between two requests that only check the object store
	blockedTicks    = 60 // before records that could not be read are tried again
	rotationTicks   = 60 // between two owner tokens, while the store changes its objects
)

// worker is the goroutine that uploads, rewrites and deletes objects. It alone commits batches of the driver's own.
type worker struct {
	*store
	claim
	lessee
	planner
	obstacles
	settled time.Time // when removals were last counted
	logged  string    // the last error of a pass
}

func newWorker(s *store) *worker {
	return &worker{
		store: s, leased: set[string]{}, skipUntil: make(map[storage.LogID]time.Time),
		obstacles: newObstacles(),
	}
}

func (w *worker) run(ctx context.Context) {
	backoff := wait.Backoff{First: w.tick / 4, Limit: maxBackoffTicks * w.tick}
	ticker := time.NewTicker(w.tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-w.wake:
		}
		busy, err := w.pass(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			w.reportFailure(err)
			if busy || wait.Sleep(ctx, backoff.Next()) {
				w.wakeWorker()
			}
		case busy:
			backoff.Reset()
			w.wakeWorker()
		default:
			backoff.Reset()
			w.bucket.forget()
		}
	}
}

// reportFailure tells the host if the local store has stopped. It logs another new error, unless the bucket reports it.
func (w *worker) reportFailure(err error) {
	switch {
	case errors.Is(err, storage.ErrStopped):
		if stopped := w.onStop.Load(); stopped != nil {
			(*stopped)(err)
		}
	case !errors.Is(err, storage.ErrRemote) && err.Error() != w.logged:
		w.logged = err.Error()
		w.log.Warn("Objects could not be maintained, will retry", "error", err)
	}
}

// pass does a bounded part of each kind of work, and reports whether it has moved any records or deleted any objects.
// One kind that fails does not hold up the others.
func (w *worker) pass(ctx context.Context) (busy bool, err error) {
	w.cache.expire()
	w.reviewObstacles(ctx)
	if err := w.settle(ctx); err != nil {
		return false, err
	}
	checks := w.room.checksAsked.Load() // before the count, so that a writer whose check has passed can rely on that
	sources, budget, err := w.planOffload(ctx)
	if err != nil {
		return false, err
	}
	if err := w.checkUploads(ctx, checks); err != nil {
		return false, err
	}
	garbage, rewrites := w.reviewObjects()
	if len(sources)+len(garbage)+len(rewrites) == 0 {
		return false, w.probe(ctx)
	}
	if err := w.verifyOwner(ctx); err != nil {
		return false, err
	}
	offloaded, offloadErr := w.upload(ctx, w.passGates(ctx, sources), budget)
	rewritten, rewriteErr := w.upload(ctx, rewrites, maxUploads*w.objectSize)
	collected, collectErr := w.collect(ctx, garbage)
	return offloaded || rewritten || collected, cmp.Or(offloadErr, rewriteErr, collectErr)
}
