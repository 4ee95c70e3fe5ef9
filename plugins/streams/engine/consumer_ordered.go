package engine

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
)

// The client of an ordered consumer checks the consumer sequences, and on a mismatch replaces the consumer with one
// that starts after its last message. So the stored state of such a consumer may be old: the next leader delivers from
// there at once, and the client either goes on or notices. Two things are therefore not stored as for other consumers:
//
//   - Progress after the first delivery is written only every progressDelay, with a state check, and by Flush.
//   - Of a StartWithLastPerSubject selection only the end is stored. Loading selects the messages anew.

// progressDelay is how long the progress of an ordered consumer may stay unwritten.
const progressDelay = 10 * time.Second

// postponesLocked reports whether the write of the consumer's changes can wait. It cannot if deliveries remove
// messages, nor while the stored position is the start: a client without a message could not say where to resume.
func (c *Consumer) postponesLocked() bool {
	return c.settings.Ordered && c.settings.Ack == AckNone && c.stream.settings.Retention == Limits &&
		c.stored.hasDelivered && c.acks.Delivered().Consumer > 0
}

// postponeLocked makes sure that a consumer's changes are written within progressDelay.
func (l *consumerLog) postponeLocked(c *Consumer) {
	if c.stored.postponed {
		return
	}
	c.stored.postponed = true
	l.postponed.add(c)
	if e := l.stream.engine; !l.progressTimer.Armed() {
		e.wheel.Arm(&l.progressTimer, progressDelay, func(time.Time) { e.tasks.Go(l.writePostponed) })
	}
}

func (l *consumerLog) writePostponed() {
	s := l.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped == nil {
		l.markPostponedDirtyLocked()
	}
}

// markPostponedDirtyLocked makes the next write batch take the postponed changes.
func (l *consumerLog) markPostponedDirtyLocked() {
	for c := range l.postponed {
		l.addDirtyLocked(c)
	}
	l.clearPostponedLocked()
}

func (l *consumerLog) clearPostponedLocked() {
	for c := range l.postponed {
		c.stored.postponed = false
	}
	l.postponed = nil
	l.stream.engine.wheel.Stop(&l.progressTimer)
}

// Flush is Barrier, but also writes the progress of ordered consumers.
func (s *Stream) Flush(ctx context.Context) error {
	s.mu.Lock()
	if s.stopped == nil {
		s.consumers.log.markPostponedDirtyLocked()
	}
	s.mu.Unlock()
	return s.Barrier(ctx)
}

// impliedSelectionLocked returns the end of the selection if that is to be stored instead of the selection, or 0.
func (c *Consumer) impliedSelectionLocked() uint64 {
	if c.settings.Ordered && c.acks.SelectedTo() >= c.acks.Next() {
		return c.acks.SelectedTo()
	}
	return 0
}

// setImpliedSelectionLocked records the value of consumerDocument.SelectedTo.
func (c *Consumer) setImpliedSelectionLocked(end uint64) {
	c.stored.selectedTo = end
	c.acks.OmitSelection = end != 0
}

// reselectLocked rebuilds a selection of which only the end is stored.
func (c *Consumer) reselectLocked() {
	s := c.stream
	if c.stored.selectedTo == 0 {
		return
	}
	end := min(c.stored.selectedTo, s.state.Last)
	var seqs []uint64
	if next := s.index.Next(c.acks.Next(), c.filter); next != 0 && next <= end {
		seqs, _ = s.index.LastPerSubject(end, c.filter, 0)
	}
	c.acks.SetSelection(seqs, end)
}

// SkipUsedPositions is for an ordered consumer that was loaded or taken over, if its client goes on reading after a
// mismatch. Once messages above the stored position are gone, delivering from there could give another message the
// consumer sequence that the client expects. In that case the consumer continues above all that it may have used.
func (c *Consumer) SkipUsedPositions() {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	used, next, last := c.acks.Delivered().Consumer, c.acks.Next(), s.state.Last
	if !c.settings.Ordered || c.settings.Ack != AckNone || c.usableLocked() != nil || used == 0 || next > last {
		return
	}
	if next >= s.state.First && s.index.NextGap(next) > last {
		return
	}
	mostUsed := used + last - next + 1
	c.acks.Restore(ackstate.Position{Consumer: mostUsed + 1, Stream: next - 1}, nil)
	c.reselectLocked()
	c.invalidateLocked()
	c.propagateLocked()
}
