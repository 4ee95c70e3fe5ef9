package engine

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/storage"
)

// An unindexed message may belong to any subject. So whatever depends on a subject's last message fails while one may
// be later, unless an operator has declared it lost. Purges by subject are remembered, and repeated when it returns.

// ErrUnknownSubject reports a request whose result depends on the subject of a lost message. It matches
// [ErrUnavailable]. The errors that wrap it have no text of a driver.
var ErrUnknownSubject = fmt.Errorf("%w: the subject of a lost message is unknown", ErrUnavailable)

func (c *contents) hasUnknownSubjects() bool { return len(c.unindexed)+len(c.undeclaredDrops) > 0 }

// noteDropLocked keeps the checks active for lost messages that a copy removes without an operator's word.
func (s *Stream) noteDropLocked(lost storage.Range) {
	if s.store.Losses.Declared().Covers(lost) {
		return
	}
	s.undeclaredDrops.Add(lost)
	if drops := s.undeclaredDrops; len(drops) > maxDroppedRanges {
		s.undeclaredDrops.Add(storage.Range{First: drops[0].First, Last: drops[1].Last})
	}
}

// checkKnownLocked returns an error if a range has an unindexed or dropped message that was not declared lost.
func (s *Stream) checkKnownLocked(r storage.Range) error {
	if policy := s.engine.tiering; policy != nil && policy.StaysLocal(s.name) {
		return nil // the server's own state: one lost MQTT session must not lock out all new clients
	}
	if run, ok := s.undeclaredDrops.From(r.First); ok && run.First <= r.Last {
		return fmt.Errorf("%w: message %d is gone, so run `trellis doctor`", ErrUnknownSubject, run.First)
	}
	if !s.unindexed.Overlaps(r) {
		return nil
	}
	undeclared := slices.Clone(s.unindexed)
	for _, declared := range s.store.Losses.Declared() {
		undeclared.Remove(declared)
	}
	if run, ok := undeclared.From(r.First); ok && run.First <= r.Last {
		return fmt.Errorf("%w: repair message %d, or run `trellis doctor`", ErrUnknownSubject, run.First)
	}
	return nil
}

// checkLastLocked returns an error unless last, which may be 0, is certain to be the last message of a subject or of a
// pattern.
func (s *Stream) checkLastLocked(last uint64, pattern []byte) error {
	if !s.hasUnknownSubjects() {
		return nil
	}
	if last != 0 && s.settings.MaxPerSubject == 1 && !subject.HasWildcard(pattern) { // a later one would replace it
		return nil
	}
	return s.checkKnownLocked(storage.Range{First: last + 1, Last: storage.MaxSequence})
}

// checkLookupLocked returns an error if an unindexed message may replace one of those that a lookup has found.
func (s *Stream) checkLookupLocked(q *Lookup, found []uint64) error {
	switch {
	case q.Select == Latest && len(q.Filters) == 1:
		return s.checkLastLocked(cmp.Or(found...), []byte(q.Filters[0]))
	case q.Select == Latest, q.Select == LatestOfEach && len(q.Filters) > 0:
		return s.checkKnownLocked(storage.Range{First: cmp.Or(found...) + 1, Last: cmp.Or(q.UpTo, storage.MaxSequence)})
	}
	return nil
}

// checkStartLocked returns an error if a new consumer may start with messages that an unindexed one has replaced.
func (c *Consumer) checkStartLocked() error {
	startsWithLast := c.settings.Start == StartWithLast && len(c.settings.Filters) > 0
	if c.acks.SelectedTo() == 0 && !startsWithLast || c.stream.settings.MaxPerSubject == 1 {
		return nil
	}
	return c.stream.checkKnownLocked(storage.Range{First: c.acks.Next(), Last: storage.MaxSequence})
}

// checkUnindexed returns an error if the effect of a message depends on the subject of an unindexed one.
func (a *appender) checkUnindexed(m *Message) error {
	s := a.stream
	if m.Rollup == RollupOfSubject {
		if err := s.checkRoomForPurge(m.Subject); err != nil {
			return err
		}
	}
	expects := m.Expect.Which&ExpectLastOfSubject != 0
	switch {
	case expects && len(m.Expect.Filter) > 0:
		return s.checkLastLocked(s.lastMatching(m.Expect.Filter), m.Expect.Filter)
	case expects, m.Deriver != nil:
		return s.checkLastLocked(s.index.LastOf(m.Subject), m.Subject)
	}
	return nil
}

// pendingPurge is a purge or rollup that could not be applied to the unindexed messages.
type pendingPurge struct {
	Filter []byte
	Before uint64
}

// The room of pending purges in the stream's document.
const (
	maxPendingPurgeBytes = 128 << 10
	pendingPurgeOverhead = 32
)

func (c *contents) checkRoomForPurge(filter []byte) error {
	size := len(filter)
	for _, p := range c.pendingPurges {
		if bytes.Equal(p.Filter, filter) {
			return nil
		}
		size += len(p.Filter) + pendingPurgeOverhead
	}
	if size > maxPendingPurgeBytes && len(c.unindexed) > 0 {
		return fmt.Errorf("%w, and too many purges wait for it: repair or delete message %d",
			ErrUnknownSubject, c.unindexed[0].First)
	}
	return nil
}

// rememberPurge makes the next write batch record that the matching messages below end were removed.
func (c *contents) rememberPurge(filter []byte, end uint64) {
	if len(c.unindexed) == 0 || end <= c.unindexed[0].First {
		return
	}
	end = min(end, c.unindexed[len(c.unindexed)-1].Last+1)
	i := slices.IndexFunc(c.pendingPurges, func(p pendingPurge) bool { return bytes.Equal(p.Filter, filter) })
	switch {
	case i < 0:
		c.pendingPurges = append(c.pendingPurges, pendingPurge{slices.Clone(filter), end})
	case end > c.pendingPurges[i].Before:
		c.pendingPurges[i].Before = end
	default:
		return
	}
	c.documentDue = true
}

// repeatPurgesLocked applies the pending purges to a freshly loaded index.
func (s *Stream) repeatPurgesLocked() {
	for _, p := range s.pendingPurges {
		f := s.index.NewFilter(string(p.Filter))
		eachInChunks(s.index, s.state.First, p.Before, f, nil, func(seq uint64) {
			s.removeLocked(s.writer.batchLocked(), seq)
		})
		f.Release()
	}
	if len(s.pendingPurges) > 0 && len(s.unindexed) == 0 && s.index.Err() == nil {
		s.pendingPurges = nil
		s.saveDocumentLocked(s.writer.batchLocked())
	}
}
