package netio

import (
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// Turn implements [outbox.Lender]. Its tasks run after the read, or after the poll batch. Nothing of the connection is
// in use by then, so another goroutine can go on reading if they block.
func (l *Link) Turn(w *runqueue.Watchdog) *runqueue.Turn {
	own := &l.turn
	switch {
	case l.work.state == outsideBatch: // no socket is going to run a new turn
		return l.turn
	case l.batch != nil && l.batch.busy:
		return nil
	case l.batch != nil:
		own = &l.batch.turn
	}
	if *own == nil {
		*own = w.Begin()
	}
	return *own
}

// Borrow is for a link without a socket. It names the turn in which the caller runs, or nil once that no longer holds.
// A wait then ends the turn, and announced work leaves it.
func (l *Link) Borrow(t *runqueue.Turn) { l.turn = t }

// Borrowed returns what Borrow was given.
func (l *Link) Borrowed() *runqueue.Turn {
	if l.work.state != outsideBatch {
		return nil
	}
	return l.turn
}

// takeTurn removes the turn from the link, for the caller to run or end. It is nil if no task was offered.
func (l *Link) takeTurn() *runqueue.Turn {
	t := l.turn
	l.turn = nil
	return t
}

// takeTurn is [Link.takeTurn] for the connections of a poll batch.
func (b *PollBatch) takeTurn() *runqueue.Turn {
	t := b.turn
	b.turn = nil
	return t
}
