package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	minExpiryInterval = 250 * time.Millisecond // between two passes, so that each removes many messages
	expiryBatchSize   = 1 << 12                // messages removed per write batch and lock acquisition
)

// expirer removes the messages that have reached the stream's MaxAge or their own TTL. All its times are stream
// times.
type expirer struct {
	stream *Stream
	timer  clock.Timer
	due    int64  // when timer fires; 0: it is not armed
	agedTo uint64 // the messages below this sequence are exempt from MaxAge, or removed

	tookDeadlines bool           // the running pass has taken deadlines off the stream's list
	passes        sync.WaitGroup // running; none starts on a follower
}

// scheduleLocked makes sure that a pass runs no later than at. It ignores 0.
func (x *expirer) scheduleLocked(at int64) {
	if at == 0 || x.due != 0 && x.due <= at {
		return
	}
	x.due = at
	e := x.stream.engine
	left := time.Duration(at - x.stream.nowLocked())
	e.wheel.Arm(&x.timer, max(left, 0), func(time.Time) { e.tasks.Go(func() { x.run(e.ctx) }) })
}

// rearmLocked sets the timer again, because it does not count time in suspend.
func (x *expirer) rearmLocked() {
	if due := x.due; x.timer.Armed() {
		x.due = 0
		x.scheduleLocked(due)
	}
}

// run removes the expired messages and schedules the next pass.
func (x *expirer) run(ctx context.Context) {
	s := x.stream
	if !x.begin() {
		return
	}
	defer x.passes.Done()
	now := s.now()
	next, err := x.expireByAge(ctx, now)
	if err == nil {
		err = x.expireByTTL(ctx, now)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x.due = 0
	if s.followingLocked() && x.tookDeadlines {
		s.replica.divergence = max(s.replica.divergence, contentsAhead) // their messages may not have been removed
	}
	if x.tookDeadlines = false; s.mutableLocked() != nil {
		return
	}
	earliest := now + int64(minExpiryInterval)
	if err != nil {
		if !errors.As(err, new(*storeio.UnavailableError)) { // the rechecker has logged that
			s.logger().Error("Failed to remove expired messages, will retry", "error", err)
		}
		x.scheduleLocked(earliest)
	}
	if next == 0 && s.settings.MaxAge > 0 && s.state.Messages > 0 {
		next = ttl.ExpiresAt(now, s.settings.MaxAge) // messages may have arrived during the pass
	}
	for _, at := range [...]int64{next, s.deadlines.Next()} {
		if at != 0 {
			x.scheduleLocked(max(at, earliest))
		}
	}
}

// begin registers a pass. It returns false on a follower, whose leader decides what expires, and with NoExpiry or
// Settings.Importing.
func (x *expirer) begin() bool {
	x.stream.mu.Lock()
	defer x.stream.mu.Unlock()
	if x.stream.engine.noExpiry || x.stream.settings.Importing {
		return false // due stays set, so that only an earlier deadline arms the timer again
	}
	if x.stream.followingLocked() {
		x.due = 0
		return false
	}
	x.passes.Add(1)
	return true
}

// expireByAge removes the messages older than MaxAge, and returns when the next one will be, or 0.
func (x *expirer) expireByAge(ctx context.Context, now int64) (next int64, err error) {
	s := x.stream
	s.mu.Lock()
	maxAge, from := s.settings.MaxAge, max(s.state.First, x.agedTo)
	s.mu.Unlock()
	if maxAge <= 0 {
		return 0, nil
	}
	end, err := x.firstUnexpired(ctx, s.stampBefore(now, maxAge).Add(1))
	if err != nil {
		return 0, err
	}
	expired := from < end
	for from < end {
		var seqs []uint64
		seqs, from, err = x.listAged(from, end)
		if err == nil {
			err = x.remove(ctx, seqs)
		}
		if err != nil {
			return 0, err
		}
	}
	s.mu.Lock()
	x.agedTo = end
	if expired && s.mutableLocked() == nil {
		s.removeUnindexedBefore(end)
	}
	s.mu.Unlock()
	oldest, ok, err := s.reader.timeOfFirst(ctx, end)
	if !ok {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return ttl.ExpiresAt(s.timeline.TimeOf(oldest), maxAge), nil
}

// listAged returns up to expiryBatchSize sequences in [from, end) that are subject to MaxAge, and where to continue.
func (x *expirer) listAged(from, end uint64) (seqs []uint64, next uint64, err error) {
	s := x.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	var pins index.Pins
	defer pins.Release()
	err = s.queryLocked(&pins, func() {
		seqs, next = seqs[:0], end
		var passed index.PageCounter
		for m := range s.index.Messages(from, nil) {
			passed.Add(s.index, m.Seq)
			if m.Seq >= end || len(seqs) == expiryBatchSize || passed.Pages > stepPages {
				next = m.Seq
				return
			}
			if !s.deadlines.Exempt(m.Seq) {
				seqs = append(seqs, m.Seq)
			}
		}
	})
	return seqs, next, err
}

// expireByTTL removes the messages whose own deadline has passed.
func (x *expirer) expireByTTL(ctx context.Context, now int64) error {
	s := x.stream
	var due []uint64
	s.mu.Lock()
	if !s.sealedLocked() {
		due = s.deadlines.PopDue(now)
		x.tookDeadlines = x.tookDeadlines || len(due) > 0
	}
	s.mu.Unlock()
	err := x.remove(ctx, due)
	if err == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seq := range due { // for the next pass
		if s.stopped == nil && s.index.Contains(seq) {
			s.deadlines.Add(ttl.Deadline{At: now, Seq: seq})
		}
	}
	return err
}

// remove removes expired messages, in as many write batches as their number and their pages call for.
func (x *expirer) remove(ctx context.Context, seqs []uint64) error {
	for len(seqs) > 0 {
		n, needMarker, err := x.removeUnmarked(seqs[:min(len(seqs), expiryBatchSize)])
		if err == nil {
			err = x.removeMarked(ctx, needMarker)
		}
		if err != nil {
			return err
		}
		seqs = seqs[n:]
	}
	return nil
}

// removeUnmarked handles the first n of some expired messages, which lie in few pages. If the stream uses delete
// markers, it leaves and returns those that are the last of their subject.
func (x *expirer) removeUnmarked(seqs []uint64) (n int, needMarker []uint64, err error) {
	s := x.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	var pins index.Pins
	defer pins.Release()
	n = len(seqs)
	// After a failure the removal tries again, and reloads the stream if need be. That restores the deadlines.
	_, _ = s.preloadLocked(&pins, func() { n = needFirstPages(s.index, seqs) })
	if err := s.mutableLocked(); err != nil {
		return 0, nil, err
	}
	wb := s.writer.batchLocked()
	for _, seq := range seqs[:n] {
		if m, ok := s.index.Get(seq); ok && s.settings.Marker > 0 && s.index.CountOf(m.Subject) == 1 {
			needMarker = append(needMarker, seq)
		} else if ok {
			s.evictor.evictLocked(wb, seq)
		}
	}
	s.writer.submitLocked()
	return n, needMarker, nil
}

// needFirstPages is a probe for the first stepPages pages that some messages lie in. It returns how many do.
func needFirstPages(x *index.Index, seqs []uint64) int {
	var passed index.PageCounter
	for i, seq := range seqs {
		if !passed.Add(x, seq) {
			continue
		}
		if passed.Pages > stepPages {
			return i
		}
		x.NeedRange(seq, seq+1)
	}
	return len(seqs)
}

// removeMarked replaces expired messages with markers. A marker depends on the header of its message, so that is read
// first. A message that is lost or missing counts as one without a header.
func (x *expirer) removeMarked(ctx context.Context, needMarker []uint64) error {
	s := x.stream
	if len(needMarker) > 0 && slices.Max(needMarker) > s.State().Last {
		if err := s.Barrier(ctx); err != nil {
			return err
		}
	}
	for len(needMarker) > 0 {
		var f storage.Frame
		err := s.reader.read(ctx, needMarker, &f)
		if lost, ok := storeio.UnreadableRange(err); ok {
			f = storage.Frame{Records: x.firstLost(needMarker, lost), More: true}
		} else if err != nil {
			return err
		}
		x.replaceWithMarkers(f.Records)
		if !f.More {
			break
		}
		handled := 1 // a page is empty if its first message is gone
		if n := len(f.Records); n > 0 {
			handled += slices.Index(needMarker, f.Records[n-1].Seq)
		}
		needMarker = needMarker[handled:]
	}
	return nil
}

// firstLost returns what the index knows of the first of seqs, if that message is lost.
func (x *expirer) firstLost(seqs []uint64, lost storage.Range) []storage.Record {
	s := x.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	m, ok := s.index.Get(seqs[0])
	if !ok || !lost.Contains(m.Seq) {
		return nil
	}
	return []storage.Record{{Seq: m.Seq, Subject: slices.Clone(s.index.Name(m.Subject))}}
}

// replaceWithMarkers removes messages, and stores a marker for each that is still the last of its subject.
func (x *expirer) replaceWithMarkers(records []storage.Record) {
	s := x.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mutableLocked() != nil {
		return
	}
	// Markers take the place of removed messages, so they are stored even if the store is low on space.
	a := appender{stream: s, wb: s.writer.batchLocked(), now: s.saveClockLocked()}
	for i := range records {
		r := &records[i]
		m, ok := s.index.Get(r.Seq)
		if !ok {
			continue
		}
		wasLast := s.index.CountOf(m.Subject) == 1
		s.evictor.evictLocked(a.wb, r.Seq)
		if !wasLast {
			continue
		}
		if header, ok := s.frontend.Marker(r.Subject, r.Header); ok {
			a.storeMarker(r, header)
		}
	}
	s.writer.submitLocked()
}

// storeMarker stores the delete marker for an expired message, and reports it to the frontend once committed.
func (a *appender) storeMarker(expired *storage.Record, header []byte) {
	s := a.stream
	m := &Message{Subject: expired.Subject, Header: header, TTL: s.settings.Marker}
	if m.Outcome = a.admitAndStore(m, s.nextTime(a.now)); m.Outcome.Err != nil {
		s.logger().Warn("Failed to store a delete marker", "subject", string(m.Subject), "error", m.Outcome.Err)
		return
	}
	m.Outcome.Previous = expired.Seq
	frontend := s.frontend
	a.wb.onComplete(func(err error) {
		if err == nil && m.Outcome.Time != 0 {
			frontend.Happened(Event{Kind: Marked, Marker: m})
		}
	})
}
