package tiered

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

const (
	// smallUpload is the size, in bytes, below which an upload waits for more records.
	smallUpload = 4 << 20
	// minAgedBytes is how much of a log must be old for it to count towards a full object.
	minAgedBytes = 1 << 20
	// maxSources bounds the logs or extents in one round of uploads, and so the size of its batches.
	maxSources = 4096
)

// planner is the worker's state for choosing the records to upload.
type planner struct {
	overSince   time.Time                   // since when the size is exceeded by too little for an upload
	countedFree int64                       // the server's free bytes at the last count of the local records
	ageDue      time.Time                   // when to look for old records again
	skipUntil   map[storage.LogID]time.Time // logs whose first record cannot be read, or may not leave yet
}

// source is a range of records to copy into objects.
type source struct {
	log    storage.LogID
	first  uint64  // the lowest sequence; only set for records in the local store
	last   uint64  // the highest sequence
	before int64   // only records older than this
	quota  int64   // about this footprint at most
	old    *extent // the extent that the copy replaces; nil for records in the local store
}

// candidate is a log with local records that may be uploaded.
type candidate struct {
	storage.LogInfo
	size   int64 // their footprint
	oldest int64 // the time of the first
	aged   int64 // the estimated footprint of those that are too old
}

// source returns the candidate's records but the last. That stays local, because each start of the server reads it.
func (c *candidate) source(before, quota int64) source {
	return source{log: c.ID, first: c.First, last: c.Last - 1, before: before, quota: quota}
}

// planOffload chooses local records for the next round of uploads, which may take budget bytes of them.
func (w *worker) planOffload(ctx context.Context) (sources []source, budget int64, err error) {
	ageDue := w.keep.age > 0 && !time.Now().Before(w.ageDue)
	if w.allowance.Load() > 0 && w.overSince.IsZero() && !ageDue && len(w.skipUntil) == 0 && !w.roomNeedsCount() {
		return nil, 0, nil
	}
	counted := w.allowance.Load()
	free, maxFile := w.readRoom() // first, or what is written during the count would seem to belong to other streams
	candidates, total, err := w.candidates(ctx)
	if err != nil {
		return nil, 0, err
	}
	limit := w.limitSize(total, free, maxFile)
	w.allowance.Add(max(limit.keep-total, 1) - counted)
	backlog := max(total-limit.keep, 0)
	budget = w.sizeBudget(limit, backlog)
	if budget > 0 || ageDue {
		candidates, err = w.byAge(ctx, candidates)
	}
	switch {
	case err != nil:
	case budget > 0:
		sources = w.planBySize(candidates, budget)
	case ageDue:
		budget = maxUploads * w.objectSize
		sources, backlog, err = w.planByAge(ctx, candidates)
	}
	w.mu.Lock()
	w.backlog = uint64(backlog)
	w.mu.Unlock()
	return sources[:min(len(sources), maxSources)], budget, err
}

// candidates lists the movable logs that have more than one local record, and returns their total size.
func (w *worker) candidates(ctx context.Context) (candidates []candidate, total int64, err error) {
	err = storage.EachLog(ctx, w.local, func(l *storage.LogInfo) error {
		if l.Count > 1 && w.mayUpload(l.ID) {
			size := footprint(format.Totals{Count: l.Count, Bytes: l.Bytes})
			size -= size / int64(l.Count)
			candidates = append(candidates, candidate{LogInfo: *l, size: size})
			total += size
		}
		return nil
	})
	for log, until := range w.skipUntil {
		if time.Now().After(until) {
			delete(w.skipUntil, log)
		}
	}
	return candidates, total, err
}

// sizeBudget returns how many bytes to upload now, given by how much the local records exceed the limit. It is more
// than that excess, so that objects are large.
func (w *worker) sizeBudget(limit sizeLimit, excess int64) int64 {
	if excess == 0 {
		w.overSince = time.Time{}
		return 0
	}
	if w.overSince.IsZero() {
		w.overSince = time.Now()
	}
	budget := max(excess, min(limit.keep/2, w.objectSize))
	if budget > w.objectSize {
		return min(budget/w.objectSize, maxUploads) * w.objectSize
	}
	if budget < min(smallUpload, w.objectSize) && excess < limit.urgent && time.Since(w.overSince) < w.grace {
		return 0
	}
	return budget
}

// byAge sorts the candidates by the time of their first record. It leaves out those where that is damaged.
func (w *worker) byAge(ctx context.Context, candidates []candidate) ([]candidate, error) {
	var usable []candidate
	var f storage.Frame
	for _, c := range candidates {
		if _, skipped := w.skipUntil[c.ID]; skipped {
			continue
		}
		err := w.local.Read(ctx, &storage.Query{Log: c.ID, MaxRecords: 1, TimesOnly: true}, &f)
		if err != nil && !w.skips(c.ID, err) {
			return nil, err
		}
		if err == nil && len(f.Records) > 0 {
			c.oldest = f.Records[0].Time
			usable = append(usable, c)
		}
	}
	slices.SortFunc(usable, func(a, b candidate) int { return cmp.Compare(a.oldest, b.oldest) })
	return usable, nil
}

// skips reports whether an error of reading the local store concerns only this log, which is then left for later.
func (w *worker) skips(log storage.LogID, err error) bool {
	if _, damaged := errors.AsType[*storage.DamageError](err); damaged {
		w.blockLog(log, err)
		return true
	}
	return errors.Is(err, storage.ErrNoLog)
}

// planBySize takes the logs with the oldest records: the older half of a large one, and all of a small one. Long runs
// of few logs keep the number of extents low.
func (w *worker) planBySize(candidates []candidate, budget int64) (sources []source) {
	planned := int64(0)
	for i := range candidates {
		c := &candidates[i]
		quota := c.size
		if quota > w.objectSize/8 && len(candidates) > 1 {
			quota /= 2
		}
		sources = append(sources, c.source(math.MaxInt64, quota))
		planned += quota
		if planned >= 2*budget { // sizes are estimates
			break
		}
	}
	return sources
}

// planByAge takes the records that are too old, once they fill an object or the oldest is overdue.
func (w *worker) planByAge(ctx context.Context, candidates []candidate) (sources []source, aged int64, err error) {
	cutoff := w.host.Now().Add(-w.keep.age).UnixNano()
	grace := int64(max(w.keep.age/4, w.grace))
	overdue := len(candidates) > 0 && candidates[0].oldest < cutoff-grace
	large := int64(0)
	var f storage.Frame
	for i := 0; i < len(candidates) && candidates[i].oldest < cutoff; i++ {
		c := &candidates[i]
		err := w.local.Read(ctx, &storage.Query{Log: c.ID, Reverse: true, MaxRecords: 1, TimesOnly: true}, &f)
		if ctx.Err() != nil {
			return nil, 0, ctx.Err()
		}
		c.aged = c.size
		if err == nil && len(f.Records) > 0 && f.Records[0].Time > cutoff { // assume a steady rate
			c.aged = int64(float64(c.size) * float64(cutoff-c.oldest) / float64(f.Records[0].Time-c.oldest))
		}
		aged += c.aged
		if c.aged >= minAgedBytes {
			large += c.aged
		}
		if overdue && c.oldest < cutoff-grace/2 || c.aged >= minAgedBytes {
			sources = append(sources, c.source(cutoff, math.MaxInt64))
		}
	}
	if !overdue && large < w.objectSize {
		sources = nil
		aged = 0
	}
	w.ageDue = time.Now().Add(min(max(w.keep.age/8, w.tick), time.Minute))
	if overdue || large >= maxUploads*w.objectSize { // one round may not take all
		w.ageDue = time.Time{}
	}
	return sources, aged, nil
}
