package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/cache"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/sdk/storage"
)

// Get reads a page of messages into f. It fails with ErrNotFound if none matches, and with ErrUnavailable or ErrLost
// if the first match cannot be read. The result reflects only committed changes, so Get may wait for the store.
func (s *Stream) Get(ctx context.Context, q *Lookup, f *storage.Frame) (LookupResult, error) {
	r := &s.reader
	q, err := r.resolveTimes(ctx, q)
	if err != nil {
		return LookupResult{}, err
	}
	var held heldMessages
	for attempt := 1; ; attempt++ {
		retried := attempt > 1
		s.mu.Lock()
		seqs, result, err := r.findLocked(q)
		if errors.Is(err, ErrIncomplete) {
			s.mu.Unlock()
			return LookupResult{}, err
		}
		visible, values := r.watchVisibleLocked(seqs), r.valuesLocked(q, seqs)
		step := r.stepLocked(q, seqs, values, walkMessages)
		if retried && step.record == nil {
			step.record = r.cloneUncommittedLocked(seqs)
		}
		readsEarly := false
		if retried && err == nil && q.needsEverySubject() {
			readsEarly = r.holdUncommittedLocked(seqs, &held)
		}
		s.mu.Unlock()
		if readsEarly {
			err = r.readBeforeCommit(ctx, seqs, &held, f)
		}
		if err == nil && q.Now && !visible.Committed() {
			err = ErrNotYet
		}
		if err == nil {
			err = visible.Wait(ctx, &s.store)
		}
		if err != nil {
			return result, err
		}
		if len(seqs) == 0 {
			return result, fmt.Errorf("%w in stream %q", ErrNotFound, s.name.Stream)
		}
		if !readsEarly {
			if err := r.readCached(ctx, q, seqs, values, step, f); err != nil {
				return result, err
			}
		}
		if len(f.Records) == 0 && q.Select == Exactly && retried { // a gap among unindexed messages
			return result, fmt.Errorf("%w in stream %q", ErrNotFound, s.name.Stream)
		}
		if len(f.Records) == 0 {
			continue // all of them were removed meanwhile
		}
		if q.needsEverySubject() && omitsSome(seqs, f) && attempt < maxSnapshotAttempts {
			continue
		}
		if f.More {
			read, _ := slices.BinarySearch(seqs, f.Records[len(f.Records)-1].Seq+1)
			result.Left += uint64(len(seqs) - read)
		}
		return result, nil
	}
}

// findLocked returns the sequences that a lookup selects. It unlocks the stream while it loads pages of the index.
func (r *reader) findLocked(q *Lookup) (seqs []uint64, result LookupResult, err error) {
	s := r.stream
	find := func() {
		if s.replica != nil && s.replica.divergence >= contentsAhead {
			err = ErrIncomplete
			return
		}
		seqs, result, err = q.find(s.index, s.state.Last, &r.pager)
		if q.Select == Exactly && s.unindexed.Contains(q.Seq) {
			seqs = []uint64{q.Seq}
		}
		if err == nil && s.hasUnknownSubjects() {
			err = s.checkLookupLocked(q, seqs)
		}
		if q.Select == From && err == nil && len(s.unindexed) > 0 {
			seqs, err = s.endAtUnindexedLocked(q, seqs, &result)
		}
	}
	var pins index.Pins
	var failure error
	if q.Now {
		failure = s.queryNowLocked(find)
	} else {
		failure = s.queryLocked(&pins, find)
	}
	pins.Release()
	if r.pager.seqs != nil {
		s.writer.flushLaterLocked() // ages the pager
	}
	if failure != nil {
		return nil, LookupResult{}, failure
	}
	return seqs, result, err
}

// checkMissingLocked returns an error unless a planned message that a page lacks has left the stream.
func (s *Stream) checkMissingLocked(seq uint64) error {
	if !s.index.Contains(seq) {
		return nil
	}
	return s.absentLocked(seqset.One(seq))
}

// LastOf returns the last sequence of a literal subject, committed or not, or 0 if it has no messages.
func (s *Stream) LastOf(subject []byte) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index.LastOf(subject)
}

// FirstTime returns the time of the first message, or the zero time if the stream is empty.
func (s *Stream) FirstTime(ctx context.Context) (time.Time, error) {
	state := s.State()
	if state.Messages == 0 {
		return time.Time{}, nil
	}
	first, ok, err := s.reader.timeOfFirst(ctx, state.First)
	if err != nil {
		return time.Time{}, fmt.Errorf("reading the first message of stream %q: %w", s.name.Stream, err)
	}
	if !ok {
		return time.Time{}, nil
	}
	return time.Unix(0, first).UTC(), nil
}

// reader reads a stream's messages from its caches or its store.
type reader struct {
	stream    *Stream
	tail      cache.Tail    // filled only while consumers are listening
	tailGrew  bool          // since the last ageLocked
	values    *cache.Values // nil until needed
	walks     *walks        // nil until needed
	pager     latestPager
	marks     timeMarks
	first     messageTime   // see timeOfFirst
	slowReads atomic.Int32  // see ReadsSlowly
	lateFinds atomic.Uint64 // see GetGroup.catchUp

	generation uint64 // rises when copies of messages may no longer be used
}

// readCached is read for a lookup, through its walk and its value cache, which may be nil.
func (r *reader) readCached(
	ctx context.Context, q *Lookup, seqs []uint64, values *cache.Values, step walkStep, f *storage.Frame,
) (err error) {
	if values != nil && values.Read(seqs[0], f) {
		return nil
	}
	if step.record == nil && q.Now && ReadsSlowly(r.stream) {
		return ErrNotYet
	}
	if len(step.next) > 0 {
		step.record = r.readStep(ctx, seqs[0], step)
	}
	if step.record == nil {
		err = r.readTimed(ctx, seqs, f)
	} else {
		f.Reset()
		f.Records = append(f.Records, *step.record)
	}
	if values != nil && err == nil && len(f.Records) == 1 {
		values.Add(&f.Records[0])
	}
	return err
}

var valueCache = fastpath.Enabled("value-cache")

// valuesLocked returns the cache for the result of a lookup, or nil if it is not worth caching.
func (r *reader) valuesLocked(q *Lookup, seqs []uint64) *cache.Values {
	s := r.stream
	if q.Select != Latest || len(seqs) != 1 || !s.store.persistent || !valueCache {
		return nil
	}
	if r.values == nil {
		r.values = cache.NewValues(&s.engine.valueBudget, s.engine.wheel)
	}
	return r.values
}

func (r *reader) dropValuesLocked() {
	r.generation++
	if r.walks != nil {
		r.walks.ahead.Close()
		r.walks = nil
	}
	if r.values != nil {
		r.values.Close()
		r.values = nil
	}
}

// watchVisibleLocked returns a waiter for the commit after which a client may learn that a lookup finds exactly seqs.
func (r *reader) watchVisibleLocked(seqs []uint64) commit.Waiter {
	w := &r.stream.writer
	if len(seqs) > 0 && seqs[len(seqs)-1] <= w.queue.Committed().Last {
		return w.queue.Watch(w.lastExplicit)
	}
	return w.queue.Watch(w.lastAccepted)
}

// resolveTimes returns the lookup with sequences in place of its times.
func (r *reader) resolveTimes(ctx context.Context, q *Lookup) (*Lookup, error) {
	if q.Since.IsZero() && q.Before.IsZero() {
		return q, nil
	}
	resolved := *q
	if !q.Since.IsZero() {
		seq, err := r.firstSinceForGet(ctx, q.Since)
		if err != nil {
			return nil, err
		}
		resolved.Seq = seq
	}
	if !q.Before.IsZero() {
		seq, err := r.firstSinceForGet(ctx, q.Before)
		if err != nil {
			return nil, err
		}
		if resolved.UpTo = seq - 1; resolved.UpTo < r.stream.State().First {
			return nil, fmt.Errorf("%w in stream %q before %v", ErrNotFound, r.stream.name.Stream, q.Before)
		}
	}
	return &resolved, nil
}

// firstSince returns the sequence after the last message older than t. Times ascend with sequences, so this is a
// binary search in the store.
func (r *reader) firstSince(ctx context.Context, t time.Time) (uint64, error) {
	return r.searchTime(ctx, t, r.timeFrom)
}

// timeReader reads the time of the first message in a range, if there is one.
type timeReader func(ctx context.Context, from, to uint64, f *storage.Frame) (storage.Record, bool, error)

// searchTime returns the sequence after the last message that read finds to be older than t.
func (r *reader) searchTime(ctx context.Context, t time.Time, read timeReader) (uint64, error) {
	s := r.stream
	s.mu.Lock()
	low, high := s.state.First, s.state.Last+1
	s.mu.Unlock()
	return bisectTime(ctx, t, read, low, high)
}

// bisectTime is searchTime for a result that is known to lie in [low, high].
func bisectTime(ctx context.Context, t time.Time, read timeReader, low, high uint64) (uint64, error) {
	var f storage.Frame
	for low < high {
		middle := low + (high-low)/2
		probe, ok, err := read(ctx, middle, high-1, &f)
		if err != nil {
			return 0, fmt.Errorf("searching for the first message since %v: %w", t, err)
		}
		if ok && time.Unix(0, probe.Time).Before(t) { // t may lie outside the range of UnixNano
			low = probe.Seq + 1
		} else {
			high = middle
		}
	}
	return low, nil
}

// timeFrom reads the sequence and time of the first message in [from, to] that is not lost. A to of 0 means no bound.
func (r *reader) timeFrom(ctx context.Context, from, to uint64, f *storage.Frame) (storage.Record, bool, error) {
	for from <= cmp.Or(to, storage.MaxSequence) {
		err := r.readRange(ctx, storage.Query{From: from, To: to, MaxRecords: 1, TimesOnly: true}, f)
		lost, isLost := LostRange(err)
		switch {
		case isLost:
			from = max(from, lost.Last) + 1
		case err == nil && len(f.Records) > 0:
			return f.Records[0], true, nil
		case err == nil && f.More:
			from = f.Next
		default:
			return storage.Record{}, false, err
		}
	}
	return storage.Record{}, false, nil
}

// extendTail copies the messages of a committed group into the tail cache.
func (r *reader) extendTail(group commitGroup) {
	for _, e := range group.Entries {
		if e.Err != nil {
			return
		}
	}
	records := r.tail.Copy(func(yield func([]storage.Record) bool) {
		for _, e := range group.Entries {
			if !yield(e.Batch.records) {
				return
			}
		}
	})
	if len(records) == 0 {
		return
	}
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	r.tail.Extend(group.Before.Last, group.After.Last, records)
	r.tailGrew = true
	s.writer.flushLaterLocked()
}

// ageLocked drops what the pager, the time marks and the tail cache no longer need. The tail stays if live consumers
// may not have had time to read its end.
func (r *reader) ageLocked() {
	keepTail := r.tailGrew && r.stream.consumers.live.Load() > 0
	if r.tailGrew = false; !keepTail {
		r.tail.Clear()
	}
	keepsPage, keepsMarks := r.pager.age(), r.marks.age()
	if keepsPage || keepsMarks || keepTail {
		r.stream.writer.flushLaterLocked()
	}
}

// cloneUncommittedLocked copies the only message of a lookup if it is not committed yet, or returns nil. The store may
// never return it: the same commit or the next can replace it.
func (r *reader) cloneUncommittedLocked(seqs []uint64) *storage.Record {
	if len(seqs) != 1 || seqs[0] <= r.stream.writer.queue.Committed().Last {
		return nil
	}
	clone, ok := r.cloneRecentLocked(seqs[0])
	if !ok {
		return nil
	}
	clone.Sum = storage.RecordSum(&clone)
	return &clone
}

// cloneRecentLocked copies a message from the tail cache or from a write batch in flight. It returns false if only the
// store has the message.
func (r *reader) cloneRecentLocked(seq uint64) (clone storage.Record, ok bool) {
	take := func(record *storage.Record) bool {
		if ok = record != nil; ok {
			clone = cache.Clone(&storage.Record{ // not Sum, which the store may be writing
				Seq: record.Seq, Time: record.Time,
				Subject: record.Subject, Header: record.Header, Payload: record.Payload,
			})
		}
		return ok
	}
	w := &r.stream.writer
	if !take(r.tail.Find(seq)) && (w.open == nil || !take(cache.Find(w.open.records, seq))) {
		w.queue.Search(func(wb *writeBatch) bool { return take(cache.Find(wb.records, seq)) })
	}
	return clone, ok
}
