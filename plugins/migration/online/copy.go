package online

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/migration/transfer"
)

const (
	// maxListedGaps is the most deleted sequences that are requested as a list, which takes 8 MB or more.
	maxListedGaps = 1 << 20
	// scanInterval is how often sync reads a stream again to find its deletions, if it has more gaps than that.
	scanInterval = 5 * time.Minute
	// A difference may come from a new leader that is still catching up. It counts once it has lasted this long.
	differenceAttempts = 3
	differenceTime     = 2 * time.Second
)

// differenceError means that the copy does not match the original, and has to be made anew unless that passes.
type differenceError struct{ what string }

func (e *differenceError) Error() string { return "the copy does not match: " + e.what }

// streamCopy is the migration of one stream. One goroutine at a time uses it.
type streamCopy struct {
	account   *account
	name      string
	original  *streamInfo // the latest
	changedAt time.Time   // when the original was first seen with its last sequence and number of messages

	seen       bool // the copy has been located
	attached   bool // state is current
	opened     bool // the copy serves clients
	state      transfer.State
	configured []byte // the configuration that the copy was given
	contents

	differences  int // in a row
	differsSince time.Time
	differs      bool // the copy is to be made anew
	remade       bool

	closing
	lag atomic.Uint64 // sequences that the copy lacks; read by the progress report
}

// contents is what this command knows about the messages of a copy.
type contents struct {
	verified  uint64 // the checksums match up to this sequence
	newest    struct{ seq, time uint64 }
	scannedAt time.Time
	observations
}

func (c *streamCopy) String() string { return c.account.describe(c.name) }

func (c *streamCopy) setOriginal(s *streamInfo) {
	if c.original == nil || c.original.State.LastSeq != s.State.LastSeq ||
		c.original.State.Messages != s.State.Messages {
		c.changedAt = time.Now()
	}
	c.original = s
	c.noteLag(c.state.Last)
}

func (c *streamCopy) noteLag(copied uint64) {
	s := &c.original.State
	if c.opened {
		copied = s.LastSeq
	}
	c.lag.Store(min(s.LastSeq-min(s.LastSeq, copied), s.Messages))
}

// refresh reads the original's state again.
func (c *streamCopy) refresh(ctx context.Context) error {
	s, err := c.account.from.info(ctx, c.name)
	if err == nil {
		c.setOriginal(s)
	}
	return err
}

// follow brings the copy up to c.original, which must have been read since the last call. It reports whether the copy
// then has exactly the messages of c.original.
func (c *streamCopy) follow(ctx context.Context) (exact bool, err error) {
	err = c.attach(ctx)
	if err == nil && !c.opened {
		exact, err = c.update(ctx)
	}
	c.noteLag(c.state.Last)
	if err == nil {
		c.differences = 0
		return exact || c.opened, nil
	}
	c.attached = false
	if errors.As(err, new(*differenceError)) {
		return false, c.noteDifference(err)
	}
	return false, err
}

func (c *streamCopy) noteDifference(err error) error {
	if c.differences == 0 {
		c.differsSince = time.Now()
	}
	c.differences++
	if c.differences < differenceAttempts || time.Since(c.differsSince) < differenceTime {
		return err
	}
	if c.remade && c.account.migration.cuttingOver {
		return finalf("%w, although it was made anew: is the original damaged, or do permissions or transforms hide "+
			"messages from the user?", err)
	}
	c.differs, c.remade = true, true
	c.differences = 0
	return err
}

func (c *streamCopy) update(ctx context.Context) (exact bool, err error) {
	s := c.original
	if c.state.Last > s.State.LastSeq {
		return false, &differenceError{fmt.Sprintf("it ends at %d, the original at %d", c.state.Last, s.State.LastSeq)}
	}
	if s.first() <= c.newest.seq && s.State.FirstTime.UnixNano() > int64(c.newest.time) {
		c.contents = contents{} // the original may have lost its messages and been filled again
	}
	read := c.verified < s.State.LastSeq
	if c.verified < c.state.Last {
		if err := c.compare(ctx, c.verified+1); err != nil {
			return false, err
		}
	}
	if c.state.Last < s.State.LastSeq || c.state.Messages > 0 && c.state.First < s.first() {
		if err := c.append(ctx); err != nil {
			return false, err
		}
	}
	switch {
	case c.state.Messages > s.State.Messages:
		return c.removeDeleted(ctx)
	case c.state.Messages < s.State.Messages && !read:
		return false, &differenceError{fmt.Sprintf("it has %d messages, the original %d",
			c.state.Messages, s.State.Messages)}
	}
	// A message that was deleted during the read could hide an earlier deletion.
	return c.state.Messages == s.State.Messages && (!read || s.gaps() == 0), nil
}

// read passes the original's messages in a range to take.
func (c *streamCopy) read(ctx context.Context, first, last uint64, take func(*transfer.Message) error) error {
	r := reader{from: c.account.from, stream: c.original, next: max(first, c.original.first(), 1), last: last}
	r.take = func(m *transfer.Message) error {
		c.observe(m)
		return take(m)
	}
	if bulk := c.account.migration.bulkReads; r.isBulk() {
		if err := bulk.Acquire(ctx, 1); err != nil {
			return err
		}
		defer bulk.Release(1)
	}
	if err := r.run(ctx); err != nil {
		return err
	}
	c.passOver(last)
	return nil
}

// append removes what has left the front of the original, and copies what is new. It reads the newest copied message
// again, in case the original has lost its end and has given those sequences to other messages.
func (c *streamCopy) append(ctx context.Context) error {
	s, known := c.original, c.state.Last
	first, newest := known+1, c.newest
	if newest.seq == known && known < s.State.LastSeq {
		first = known
	}
	w := c.newWriter(ctx, known+1)
	err := w.remove(1, min(s.first()-1, known))
	if err == nil {
		err = c.read(ctx, first, s.State.LastSeq, func(m *transfer.Message) error {
			if m.Seq == known && uint64(m.Time) != newest.time {
				return &differenceError{fmt.Sprintf("the original has another message %d", known)}
			}
			if m.Seq == known {
				return nil
			}
			c.newest.seq, c.newest.time = m.Seq, uint64(m.Time)
			c.noteLag(m.Seq)
			c.account.migration.copied.add(m)
			return w.add(m)
		})
	}
	var lastTime int64
	if s.State.LastTime.After(time.Unix(0, 0)) {
		lastTime = s.State.LastTime.UnixNano()
	}
	w.advance(s.State.LastSeq, lastTime)
	return w.finish(err, s.State.LastSeq)
}

// compare reads the original from a sequence on. It removes from the copy what is gone, and verifies the rest.
func (c *streamCopy) compare(ctx context.Context, first uint64) error {
	w, last := c.newWriter(ctx, first), c.state.Last
	next := first
	err := c.read(ctx, first, last, func(m *transfer.Message) error {
		if err := w.remove(next, m.Seq-1); err != nil {
			return err
		}
		next = m.Seq + 1
		c.newest.seq, c.newest.time = m.Seq, uint64(m.Time)
		c.account.migration.compared.add(m)
		return w.expect(m)
	})
	if err == nil {
		err = w.remove(next, last)
	}
	return w.finish(err, last)
}

// removeDeleted removes from the copy the messages that the original has lost in its middle.
func (c *streamCopy) removeDeleted(ctx context.Context) (exact bool, err error) {
	if c.original.gaps() > maxListedGaps {
		if !c.fenced && time.Since(c.scannedAt) < scanInterval {
			return false, nil
		}
		err := c.compare(ctx, 1)
		c.scannedAt = time.Now()
		return true, err
	}
	s, err := c.account.from.infoWithGaps(ctx, c.original)
	if err != nil {
		return false, err
	}
	deleted := s.State.Deleted
	s.State.Deleted = nil
	c.setOriginal(s)
	if s.origin() != c.state.Origin || s.State.LastSeq < c.state.Last {
		return false, nil
	}
	w, last := c.newWriter(ctx, c.state.Last+1), c.state.Last
	err = w.remove(1, min(s.first()-1, last))
	for i := 0; i < len(deleted) && deleted[i] <= last && err == nil; i++ {
		first := deleted[i]
		for i+1 < len(deleted) && deleted[i+1] == deleted[i]+1 {
			i++
		}
		err = w.remove(first, min(deleted[i], last))
	}
	if err := w.finish(err, 0); err != nil || s.State.LastSeq > last {
		return false, err
	}
	if c.state.Messages > s.State.Messages { // the list was incomplete
		return true, c.compare(ctx, 1)
	}
	return c.state.Messages == s.State.Messages, nil
}
