package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// startLocked is the first sequence that a new consumer looks at.
func (c *Consumer) startLocked() uint64 {
	state := c.stream.state
	switch c.settings.Start {
	case StartWithLast:
		if len(c.settings.Filters) == 0 { // as in nats-server, also if that message was removed
			return max(state.Last, state.First)
		}
		if last := c.stream.index.previous(state.Last, c.filter); last != 0 {
			return last
		}
	case StartWithNew:
		return state.Last + 1
	case StartAtSequence:
		return max(min(c.settings.StartSeq, maxSequence+1), state.First)
	}
	return state.First
}

// chooseLocked restricts a new consumer to the last message of each subject that is there.
func (c *Consumer) chooseLocked() {
	x, l, last := c.stream.index, c.ledger, c.stream.state.Last
	var chosen []uint64
	x.each(c.filter, func(number uint32) { chosen = append(chosen, x.subjects.entry(number).last) })
	slices.Sort(chosen)
	if len(chosen) == 0 {
		l.do(opAdvance, last+1-l.next)
		return
	}
	l.do(opAdvance, chosen[0]-l.next)
	before := l.next - 1
	for _, seq := range chosen {
		l.do(opChoose, seq-before)
		before = seq
	}
	l.do(opChooseTo, last+1-l.next)
}

// since is the first message that is not older than a time, or the next one to come. Times rise with the sequences.
func (s *Stream) since(ctx context.Context, t time.Time) (uint64, error) {
	s.mu.Lock()
	low, high := s.state.First, s.state.Last+1
	s.mu.Unlock()
	var page storage.Frame
	for low < high {
		middle := low + (high-low)/2
		q := storage.Query{Log: s.id.log(messagesLog), From: middle, To: high - 1, MaxRecords: 1}
		if err := s.store.Read(ctx, &q, &page); err != nil {
			return 0, fmt.Errorf("looking for the first message since %v: %w", t, err)
		}
		switch {
		case len(page.Records) == 0:
			high = middle
		case !time.Unix(0, page.Records[0].Time).Before(t): // t may lie outside the range of UnixNano
			high = middle
		default:
			low = page.Records[0].Seq + 1
		}
	}
	return low, nil
}
