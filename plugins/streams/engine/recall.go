package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/dedup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
	"github.com/trellismq/trellis/sdk/storage"
)

// A stream stores copied messages with headers that its settings ignore. These methods give them their effect after an
// update. Both return when that is durable.

// recallPage is the number of headers that are read, and recorded in one write batch, at a time.
const recallPage = 1 << 12

// RecallIDs adds the stored messages within the duplicate window to it. idOf returns the ID in a header block, if any.
func (s *Stream) RecallIDs(ctx context.Context, idOf func(header []byte) []byte) error {
	window := s.Settings().Duplicates
	if window <= 0 {
		return nil
	}
	from, err := s.reader.firstSince(ctx, s.stampBefore(s.now(), window))
	if err != nil {
		return fmt.Errorf("reading the message IDs of stream %q: %w", s.name.Stream, err)
	}
	return s.recall(ctx, from, func(r *storage.Record) {
		id := idOf(r.Header)
		if len(id) == 0 {
			return
		}
		at := max(s.timeline.TimeOf(r.Time), s.duplicates.Newest())
		entry := dedup.Entry{Hash: s.duplicates.Hash(id), Seq: r.Seq, Time: at}
		if s.duplicates.Find(entry.Hash) == 0 {
			s.duplicates.Add(entry)
			s.writer.batchLocked().metadata.MessageID(entry)
		}
	})
}

// RecallTTLs makes the stored messages expire by their own TTL. ttlOf returns the TTL in a header block, or 0.
func (s *Stream) RecallTTLs(ctx context.Context, ttlOf func(header []byte) time.Duration) error {
	return s.recall(ctx, 1, func(r *storage.Record) {
		lifetime := ttlOf(r.Header)
		if lifetime == 0 || !s.index.Contains(r.Seq) {
			return
		}
		deadline := ttl.NewDeadline(r.Seq, s.timeline.TimeOf(r.Time), lifetime)
		s.deadlines.Add(deadline)
		s.writer.batchLocked().metadata.Deadline(deadline)
		s.expirer.scheduleLocked(deadline.At)
	})
}

// recall calls apply, with the stream locked, for each message from a sequence on that has been appended so far.
func (s *Stream) recall(ctx context.Context, from uint64, apply func(*storage.Record)) error {
	s.mu.Lock()
	q := storage.Query{From: max(from, s.state.First), To: s.state.Last, Fields: storage.Header, MaxRecords: recallPage}
	var f storage.Frame
	for { // the first commit makes the appended messages readable, and each later one stores a page's effects
		s.writer.batchLocked()
		err := s.writer.commitAndUnlock(ctx)
		if err == nil && q.From > q.To {
			return nil
		}
		if err == nil {
			err = s.reader.readRange(ctx, q, &f)
		}
		if lost, ok := LostRange(err); ok {
			q.From = max(q.From, lost.Last) + 1
			s.mu.Lock()
			continue
		}
		if err != nil {
			return fmt.Errorf("applying the headers of stream %q: %w", s.name.Stream, err)
		}
		s.mu.Lock()
		if err := s.mutableLocked(); err != nil {
			s.mu.Unlock()
			return fmt.Errorf("applying the headers of stream %q: %w", s.name.Stream, err)
		}
		for i := range f.Records {
			apply(&f.Records[i])
		}
		q.From = q.To + 1
		if f.More {
			q.From = f.Next
		}
	}
}
