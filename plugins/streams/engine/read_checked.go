package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// These reads compare what the store returns with the index, so a page omits only messages that were removed. It ends
// before the first message that cannot be read. If it would begin with that one, the read fails with ErrUnavailable or
// ErrLost. The stream must not be locked.

// errAbsent is the cause of a read that fails because the store has left out a message.
var errAbsent = errors.New("the store does not return a message that the stream has")

// read reads the committed messages seqs, as many as fit one page.
func (r *reader) read(ctx context.Context, seqs []uint64, f *storage.Frame) error {
	return r.readUpTo(ctx, seqs, 0, f)
}

// readUpTo is read for a page of maxBytes. With 0 the driver chooses the size.
func (r *reader) readUpTo(ctx context.Context, seqs []uint64, maxBytes int, f *storage.Frame) error {
	s := r.stream
	q := storage.Query{Log: s.id.Log(layout.Messages), Fields: storage.AllFields, MaxBytes: maxBytes}
	if first, last := seqs[0], seqs[len(seqs)-1]; last-first == uint64(len(seqs)-1) && slices.IsSorted(seqs) {
		q.From, q.To = first, last
	} else {
		q.Seqs = seqs
	}
	err := s.store.Read(ctx, &q, f)
	if err == nil {
		return r.cutAtAbsent(seqs, f)
	}
	if len(seqs) == 1 || !r.mayBeAboutAnother(err, seqs[0]) {
		return err
	}
	s.mu.Lock()
	first := slices.IndexFunc(seqs, s.index.Contains)
	s.mu.Unlock()
	if first < 0 {
		f.Reset()
		return nil
	}
	err = r.read(ctx, seqs[first:first+1], f)
	f.More = first+1 < len(seqs)
	return err
}

// mayBeAboutAnother reports whether the first message of a failed read must be read alone to tell if it is lost.
func (r *reader) mayBeAboutAnother(err error, first uint64) bool {
	if unreadable, ok := storeio.UnreadableRange(err); ok {
		return !unreadable.Contains(first)
	}
	return len(r.stream.store.Losses.Declared()) > 0
}

// omitsSome reports whether a page lacks any of seqs, other than those that are left for the next page.
func omitsSome(seqs []uint64, f *storage.Frame) bool {
	n := len(f.Records)
	if n == len(seqs) {
		return false
	}
	return !f.More || n > 0 && f.Records[n-1].Seq != seqs[n-1]
}

// cutAtAbsent ends a page before the first of seqs that the store has left out although the index has it.
func (r *reader) cutAtAbsent(seqs []uint64, f *storage.Frame) error {
	s, n := r.stream, len(f.Records)
	if !omitsSome(seqs, f) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := 0
	for _, seq := range seqs {
		switch {
		case kept < n && f.Records[kept].Seq == seq:
			kept++
		case kept == n && f.More:
			return nil
		case !s.index.Contains(seq):
		case kept == 0:
			return s.absentLocked(seqset.One(seq))
		default:
			f.Records = f.Records[:kept]
			f.More = true
			return nil
		}
	}
	return nil
}

// absentLocked returns the error for committed messages that a read did not return. A replica's store may have lost
// them: it writes committed batches without a sync, since the Raft log has them.
func (s *Stream) absentLocked(messages storage.Range) error {
	if s.replica == nil {
		return s.store.Losses.Classify(storeio.Failure{Range: messages, Err: errAbsent, Exact: true})
	}
	s.engine.tasks.Go(s.recovery.probe)
	cause := fmt.Errorf("%w: %w", ErrIncomplete, errAbsent)
	return s.store.Losses.Classify(storeio.Failure{Range: messages, Err: cause})
}

// readRange reads a page of the messages from q.From on.
func (r *reader) readRange(ctx context.Context, q storage.Query, f *storage.Frame) error {
	s := r.stream
	q.Log = s.id.Log(layout.Messages)
	q.From = max(q.From, 1)
	wanted := storage.Range{First: q.From, Last: min(s.State().Last, cmp.Or(q.To, storage.MaxSequence))}
	err := s.store.Read(ctx, &q, f)
	if err == nil {
		return r.cutRangeAtAbsent(wanted, f)
	}
	if q.From == q.To || !r.mayBeAboutAnother(err, q.From) {
		return err
	}
	first, indexErr := r.firstIn(wanted)
	if unreadable, ok := storeio.UnreadableRange(err); first == 0 || ok && unreadable.First <= first {
		return cmp.Or(indexErr, err)
	}
	q.From, q.To = first, first
	err = r.readRange(ctx, q, f)
	f.More = first < wanted.Last
	f.Next = first + 1
	return err
}

// cutRangeAtAbsent is cutAtAbsent for a range of committed sequences.
func (r *reader) cutRangeAtAbsent(wanted storage.Range, f *storage.Frame) error {
	var gaps []storage.Range
	addGap := func(last uint64) {
		if wanted.First <= min(last, wanted.Last) {
			gaps = append(gaps, storage.Range{First: wanted.First, Last: min(last, wanted.Last)})
		}
	}
	for i := range f.Records {
		addGap(f.Records[i].Seq - 1)
		wanted.First = f.Records[i].Seq + 1
	}
	if f.More {
		f.Next = max(f.Next, wanted.First)
		addGap(f.Next - 1)
	} else {
		addGap(wanted.Last)
	}
	absent, err := r.firstIn(gaps...)
	if absent == 0 {
		return err
	}
	f.Records = slices.DeleteFunc(f.Records, func(record storage.Record) bool { return record.Seq > absent })
	f.More = true
	f.Next = absent
	if len(f.Records) > 0 {
		return nil
	}
	r.stream.mu.Lock()
	defer r.stream.mu.Unlock()
	return r.stream.absentLocked(storage.Range{First: absent, Last: gaps[0].Last})
}

// firstIn returns the first sequence in some sorted ranges that the stream may have a message for, or 0.
func (r *reader) firstIn(ranges ...storage.Range) (first uint64, err error) {
	if len(ranges) == 0 {
		return 0, nil
	}
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lacksIndexLocked() {
		run, _ := seqset.Set(ranges).From(s.state.First)
		return run.First, nil
	}
	var pins index.Pins
	defer pins.Release()
	err = s.queryLocked(&pins, func() {
		first = 0
		for i := 0; i < len(ranges) && first == 0; i++ {
			if seq := s.index.Next(ranges[i].First, nil); seq <= ranges[i].Last {
				first = seq
			}
			run, ok := s.unindexed.From(ranges[i].First)
			if ok && run.First <= cmp.Or(first, ranges[i].Last) && s.store.Losses.Declared().Contains(run.First) {
				first = run.First
			}
		}
	})
	if err != nil {
		return 0, err
	}
	return first, nil
}

// scan reads the messages of a range, and calls visit for each run of sequences until that returns false. The error
// is nil for a run whose messages were read or are gone. A failure that names no messages ends the scan.
func (r *reader) scan(ctx context.Context, rest storage.Range, visit func(storage.Range, error) bool) error {
	var f storage.Frame
	for rest.First <= rest.Last && ctx.Err() == nil {
		err := r.readRange(ctx, storage.Query{From: rest.First, To: rest.Last, Fields: storage.AllFields}, &f)
		run, known := storeio.UnreadableRange(err)
		switch {
		case err == nil && f.More:
			run = storage.Range{First: rest.First, Last: f.Next - 1}
		case err == nil:
			run = rest
		case !known || run.Last < rest.First:
			return err
		}
		run.Last = min(run.Last, rest.Last)
		if !visit(run, err) {
			return nil
		}
		rest.First = run.Last + 1
	}
	return ctx.Err()
}
