package tiered

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

const (
	maxGarbage   = 256 // objects deleted in one pass
	maxDeletions = 8   // concurrent requests
	// sparseFactor is the ratio of the time after which a sparse object is rewritten even if it still changes to the
	// time for which it must otherwise be unchanged. The oldest object of a stream with a limit is mostly gone by then.
	sparseFactor = 60
)

// reviewObjects returns the objects that are due for deletion, and the extents that are due for rewriting.
func (w *worker) reviewObjects() (garbage []*remoteObject, rewrites []source) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v, now := w.inventory, time.Now()
	var urgent []source
	for o := range v.review {
		if o.touched {
			o.touched = false
			o.changed = now
			o.retryAt = time.Time{}
		}
		switch {
		case now.Before(o.retryAt), v.isRetained(o, now):
		case len(o.extents) == 0:
			// Until the local store has synced, a power loss could bring its extents back.
			if now.Sub(o.changed) >= w.syncDelay && len(garbage) < maxGarbage {
				garbage = append(garbage, o)
			}
		case o.Erase:
			urgent = o.appendSources(urgent)
		case o.Prefix != v.head.Prefix || v.isPatched(o):
			rewrites = o.appendSources(rewrites)
		case !o.isSparse():
			delete(v.review, o)
		case o.sparse.IsZero():
			o.sparse = now
		case now.Sub(o.changed) >= w.quiet || now.Sub(o.sparse) >= sparseFactor*w.quiet:
			rewrites = o.appendSources(rewrites)
		}
	}
	return garbage, append(urgent, rewrites...)
}

// appendSources appends the object's extents, as long as there are not too many sources.
func (o *remoteObject) appendSources(sources []source) []source {
	for _, e := range o.extents {
		if !e.retired && len(sources) < maxSources {
			sources = append(sources, source{log: e.Log, last: e.span.Last, old: e})
		}
	}
	return sources
}

func (v *inventory) isPatched(o *remoteObject) bool {
	return slices.ContainsFunc(o.extents, func(e *extent) bool { return len(v.patchesOf(e, e.span)) > 0 })
}

// isSparse reports whether more than half of an object is removed.
func (o *remoteObject) isSparse() bool {
	var live format.Totals
	for _, e := range o.extents {
		if !e.retired {
			live.Add(e.Live)
		}
	}
	return footprint(live) < footprint(o.Totals)/2
}

// collect deletes objects that the manifest lists without extents, and then drops their entries. It only forgets those
// under another prefix. It reports whether it has dropped any.
func (w *worker) collect(ctx context.Context, garbage []*remoteObject) (bool, error) {
	owner, _ := w.owner()
	garbage, err := w.withoutLeased(ctx, garbage, owner.Prefix)
	if err != nil {
		return false, err
	}
	results := make([]error, len(garbage))
	slots := make(chan struct{}, maxDeletions)
	stoppable, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var deletions sync.WaitGroup
	for i, o := range garbage {
		if o.Prefix != owner.Prefix {
			continue
		}
		slots <- struct{}{}
		deletions.Go(func() {
			results[i] = w.bucket.delete(stoppable, o.Key())
			if results[i] != nil {
				stop(results[i])
			}
			<-slots
		})
	}
	deletions.Wait()
	var gone []*remoteObject
	w.mu.Lock()
	for i, o := range garbage {
		switch {
		case results[i] != nil:
		case o.doubtful && !o.deleted && o.Prefix == owner.Prefix:
			o.deleted = true
			o.retryAt = time.Now().Add(w.lateUpload)
		default:
			gone = append(gone, o)
		}
	}
	w.mu.Unlock()
	failure := context.Cause(stoppable)
	if len(gone) == 0 {
		return false, failure
	}
	err = w.commit(ctx, func(u *update) {
		for _, o := range gone {
			u.dropEntry(o.seq)
			u.then(func(v *inventory) {
				delete(v.objects, o.ID)
				delete(v.review, o)
			})
		}
	})
	if len(w.leased) > 0 {
		w.leaseDue = time.Time{}
		w.maintainLeases(ctx)
	}
	return err == nil, cmp.Or(failure, err)
}
