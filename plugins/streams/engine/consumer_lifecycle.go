package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// AddConsumer creates a consumer, and returns when it is durable. The engine stores config for the frontend without
// reading it.
func (s *Stream) AddConsumer(
	ctx context.Context, name string, settings ConsumerSettings, config []byte,
) (*Consumer, error) {
	if settings.Start != StartAtTime {
		return s.consumers.create(ctx, name, settings, config, (*Consumer).startLocked)
	}
	search := s.reader.firstSince
	if settings.Hidden {
		search = s.reader.resumeAt
	}
	first, err := search(ctx, settings.StartTime)
	if err != nil {
		return nil, err
	}
	return s.consumers.create(ctx, name, settings, config, func(c *Consumer) {
		c.acks = ackstate.New(settings.policy(), max(first, s.state.First))
	})
}

// startLocked gives a new consumer the acknowledgement state for any start position except StartAtTime.
func (c *Consumer) startLocked() {
	x, state := c.stream.index, c.stream.state
	first := state.First
	switch c.settings.Start {
	case StartWithLast:
		if len(c.settings.Filters) == 0 { // as in nats-server, even if that message was removed
			first = max(first, state.Last)
		} else {
			first = max(first, x.Previous(state.Last, c.filter))
		}
	case StartWithNew:
		first = state.Last + 1
	case StartAtSequence:
		first = max(first, min(c.settings.StartSeq, layout.MaxSequence+1))
	}
	c.acks = ackstate.New(c.settings.policy(), first)
	if c.settings.Start == StartWithLastPerSubject {
		seqs, _ := x.LastPerSubject(state.Last, c.filter, 0)
		c.acks.Select(seqs, state.Last)
		c.remaining.startLocked(len(seqs))
	}
}

// create adds a consumer, whose acknowledgement state start must set.
func (cs *consumerSet) create(
	ctx context.Context, name string, settings ConsumerSettings, config []byte, start func(*Consumer),
) (*Consumer, error) {
	s := cs.stream
	s.mu.Lock()
	err := s.stopped
	if err == nil && cs.byName[name] != nil {
		err = fmt.Errorf("%w: %q", ErrConsumerExists, name)
	}
	if err = cmp.Or(err, cs.checkSettingsLocked(name, settings, config)); err != nil {
		s.mu.Unlock()
		return nil, err
	}
	c := newConsumer(s, name)
	c.created, c.settings, c.config = s.engine.clock.Now(), settings, config
	c.filter = s.index.NewFilter(settings.Filters...)
	cs.log.lastID++
	c.stored.id = cs.log.lastID
	start(c)
	if err := cmp.Or(s.indexErrLocked(), c.checkStartLocked()); err != nil {
		c.filter.Release()
		s.mu.Unlock()
		return nil, fmt.Errorf("creating consumer %q: %w", name, err)
	}
	if settings.Start == StartWithAll && c.acks.Delivered().Consumer == 0 {
		c.missUnindexedLocked(1)
	} else {
		c.missUnindexedLocked(max(c.acks.Next(), c.acks.SelectedTo()+1))
	}
	c.connectLocked()
	cs.addLocked(c)
	c.propagateLocked()
	if err := c.saveAndUnlock(ctx); err != nil {
		return nil, fmt.Errorf("creating consumer %q: %w", name, err)
	}
	return c, nil
}

// connectLocked makes the acknowledgement state report what the retention policy and the consumer log need.
func (c *Consumer) connectLocked() {
	c.acks.TrackAcked = c.stream.settings.Retention != Limits
	if !c.settings.Volatile {
		c.acks.Log = &c.stored.changes
	}
}

// saveAndUnlock unlocks the stream. Unless the consumer is volatile, it first writes the consumer's document and
// snapshot, and afterwards waits until they are durable.
func (c *Consumer) saveAndUnlock(ctx context.Context) error {
	s := c.stream
	if c.settings.Volatile {
		s.mu.Unlock()
		return nil
	}
	s.consumers.log.saveLocked(s.writer.batchLocked(), c)
	return s.writer.commitAndUnlock(ctx)
}

// ConsumerBackup is the acknowledgement state of a consumer, in a form that can be restored elsewhere.
type ConsumerBackup struct {
	Delivered, Floor Position
	Unsettled        []UnackedMessage // by sequence
	// SelectedTo, if not 0, restricts a restored consumer up to this sequence to the last message of each subject.
	// Backup does not set it. Internal use.
	SelectedTo uint64
	// Passed is the highest sequence that the consumer has delivered or ruled out. Internal use.
	Passed uint64
	// Selection is what remains of a start with StartWithLastPerSubject: up to SelectionEnd, the consumer delivers only
	// these sequences. Internal use.
	Selection    []uint64
	SelectionEnd uint64
	// Queue has the unsettled messages that are due for redelivery, in the order of their redeliveries. Internal use.
	Queue []uint64
}

// UnackedMessage is a message that was delivered and is not acknowledged.
type UnackedMessage struct {
	Seq      uint64    // stream sequence
	Position uint64    // consumer sequence of its first delivery
	Given    time.Time // when its ack wait began; after a nak, one ack wait before it is due
	Attempts int       // number of its deliveries
	GivenUp  bool      // it will not be redelivered
	Held     bool      // it waits for an earlier message with the same key, and Attempts may be 0
	// DeadLetter says that a message which was given up waits to be stored as a dead letter, and Terminated that a
	// client has caused that. Internal use.
	DeadLetter, Terminated bool
	Reason                 string // that the client has given. Internal use.
}

// Backup returns the acknowledgement state, as if the stream ended at the sequence last.
func (c *Consumer) Backup(last uint64) ConsumerBackup {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	b := ConsumerBackup{Delivered: Position(c.acks.Delivered()), Floor: Position(c.acks.Floor())}
	if b.Delivered.Stream <= c.stream.state.Last { // otherwise it is a start that the stream has not reached
		b.Delivered.Stream, b.Floor.Stream = min(b.Delivered.Stream, last), min(b.Floor.Stream, last)
	}
	b.Passed = min(c.cursor.passedLocked(), last)
	if end := min(c.acks.SelectedTo(), last); end > b.Passed {
		b.Selection = slices.Clone(c.acks.SelectedFrom(b.Passed + 1))
		b.SelectionEnd = end
	}
	for d := range c.acks.Unacked {
		if d.Seq > last {
			break
		}
		b.Unsettled = append(b.Unsettled, UnackedMessage{
			Seq: d.Seq, Position: d.ConsumerSeq, Attempts: int(d.Attempts),
			Given:   c.wallTimeLocked(time.Unix(0, c.acks.WaitStart(d))),
			GivenUp: !d.Pending() && d.Phase != ackstate.Held, Held: d.Phase == ackstate.Held,
			DeadLetter: d.DeadLetterPending(), Terminated: d.Phase == ackstate.DeadLetterTerminated,
			Reason: c.reasons.of(d),
		})
	}
	for seq := range c.acks.Queue {
		if seq <= last {
			b.Queue = append(b.Queue, seq)
		}
	}
	return b
}

// RestoreConsumer is AddConsumer with the state from a backup. Entries that are inconsistent, or concern messages that
// the stream does not have, are ignored.
func (s *Stream) RestoreConsumer(
	ctx context.Context, name string, settings ConsumerSettings, config []byte, b ConsumerBackup,
) (*Consumer, error) {
	return s.consumers.create(ctx, name, settings, config, func(c *Consumer) {
		now := s.nowLocked()
		var unacked []ackstate.Delivery
		for _, m := range b.Unsettled {
			if !s.index.Contains(m.Seq) || m.Attempts == 0 && !m.Held || uint64(m.Attempts) > math.MaxUint32 {
				continue
			}
			if m.Terminated {
				c.reasons.add(m.Seq, m.Reason, c.roomForReasonsLocked())
			}
			unacked = append(unacked, ackstate.Delivery{
				Seq: m.Seq, ConsumerSeq: m.Position, Attempts: uint32(m.Attempts),
				Time: min(m.Given.UnixNano()+s.clock.fromWall, now), Phase: m.phase(),
			})
		}
		selected := c.lastPerSubjectLocked(b.SelectedTo)
		unacked = slices.DeleteFunc(unacked, func(d ackstate.Delivery) bool {
			_, found := slices.BinarySearch(selected, d.Seq)
			return d.Seq <= b.SelectedTo && !found && d.Phase != ackstate.Exhausted
		})
		c.acks = ackstate.New(settings.policy(), 1)
		c.acks.Restore(ackstate.Position{
			Consumer: min(b.Delivered.Consumer, math.MaxInt64), Stream: min(b.Delivered.Stream, math.MaxInt64-1),
		}, unacked)
		c.acks.RestoreQueue(b.Queue)
		if settings.Ack != AckNone {
			c.acks.SetClock(now)
			c.restoreDelaysLocked(b.Unsettled, now)
		}
		if end := min(b.SelectedTo, s.state.Last); end >= c.acks.Next() {
			first, _ := slices.BinarySearch(selected, c.acks.Next())
			c.acks.Select(selected[first:], end)
		} else {
			c.restoreProgressLocked(&b)
		}
		for _, d := range unacked {
			if m, ok := s.index.Get(d.Seq); ok && !c.filter.Matches(m.Subject) {
				s.consumers.refiltered.add(c)
			}
		}
	})
}

// restoreDelaysLocked puts off the restored messages whose ack wait begins in the future, as a backup records a nak
// with a long delay. now is the stream time.
func (c *Consumer) restoreDelaysLocked(unsettled []UnackedMessage, now int64) {
	wall := time.Unix(0, now-c.stream.clock.fromWall)
	for _, m := range unsettled {
		if m.Given.After(wall) {
			c.acks.RestoreDelay(m.Seq, m.Given.Sub(wall))
		}
	}
}

func (m *UnackedMessage) phase() ackstate.Phase {
	switch {
	case m.DeadLetter && m.Terminated:
		return ackstate.DeadLetterTerminated
	case m.DeadLetter:
		return ackstate.DeadLetterExhausted
	case m.GivenUp:
		return ackstate.Exhausted
	case m.Held:
		return ackstate.Held
	}
	return ackstate.AwaitingAck
}

// restoreProgressLocked makes a restored consumer leave out the undelivered messages that the original has ruled out.
func (c *Consumer) restoreProgressLocked(b *ConsumerBackup) {
	passed, end := min(b.Passed, c.stream.state.Last), min(b.SelectionEnd, c.stream.state.Last)
	first := max(c.acks.Next(), passed+1)
	selection := slices.Compact(slices.Sorted(slices.Values(b.Selection)))
	selection = slices.DeleteFunc(selection, func(seq uint64) bool { return seq < first || seq > end })
	if len(selection) == 0 {
		passed = max(passed, end)
	}
	if passed >= c.acks.Next() {
		c.acks.SkipTo(passed + 1)
	}
	if len(selection) > 0 {
		c.acks.Restrict(selection, end)
	}
}

// lastPerSubjectLocked returns, in order, the last sequence up to end of each subject that the filter matches.
func (c *Consumer) lastPerSubjectLocked(end uint64) []uint64 {
	if end == 0 {
		return nil
	}
	seqs, _ := c.stream.index.LastPerSubject(min(end, c.stream.state.Last), c.filter, 0)
	return seqs
}

// Update replaces the settings, and returns when they are durable. The start position is ignored, and new filters do
// not apply to messages that the consumer has already passed. A volatile consumer may become stored, but not the
// other way round.
func (c *Consumer) Update(ctx context.Context, settings ConsumerSettings, config []byte) error {
	s, cs := c.stream, &c.stream.consumers
	s.mu.Lock()
	settings.Volatile = settings.Volatile && c.settings.Volatile
	if err := cmp.Or(c.usableLocked(), cs.checkSettingsLocked(c.name, settings, config)); err != nil {
		s.mu.Unlock()
		return err
	}
	lowest, oldPatterns := c.lowestHeldLocked(), c.heldPatternsLocked()
	// Messages outside of the filters may have stayed only because they were being copied.
	_, wasRefiltered := cs.refiltered[c]
	endsCopying := c.settings.DeadLetters && !settings.DeadLetters ||
		len(c.settings.FormerFilters) > 0 && len(settings.FormerFilters) == 0
	refilter := !slices.Equal(settings.Filters, c.settings.Filters) || wasRefiltered && endsCopying
	if c.settings.DeadLetters && !settings.DeadLetters {
		c.cancelDeadLettersLocked()
	}
	cs.removeLocked(c)
	c.settings, c.config = settings, config
	cs.addLocked(c)
	c.connectLocked()
	c.setPolicyLocked(settings.policy())
	c.exhaustOverLimitLocked(c.acks.NumQueued())
	if refilter {
		c.refilterLocked()
		c.sweepLocked(lowest, oldPatterns...)
		s.writer.flushLaterLocked() // saving a volatile consumer submits nothing
	} else if settings.Ack != AckNone {
		c.skipPassedLocked() // as in Halt: after a pause, no search would pass those messages again
	}
	c.propagateLocked()
	c.cursor.notifyLocked()
	if err := c.saveAndUnlock(ctx); err != nil {
		return fmt.Errorf("updating consumer %q: %w", c.name, err)
	}
	return nil
}

// UpdateIfChanged is Update, but does nothing if the consumer has these settings and this configuration. It reports
// whether it has changed them.
func (c *Consumer) UpdateIfChanged(ctx context.Context, settings ConsumerSettings, config []byte) (bool, error) {
	s := c.stream
	s.mu.Lock()
	same := c.usableLocked() == nil && bytes.Equal(c.config, config) && c.settings.equal(&settings)
	s.mu.Unlock()
	if same {
		return false, nil
	}
	return true, c.Update(ctx, settings, config)
}

// refilterLocked applies new filters to the messages that the consumer has not passed. On an interest stream the
// consumer gives up the unacknowledged messages that no longer match, unless the frontend is copying them. On a work
// queue it keeps them: a worker has them, and its acknowledgement must remove them. Held messages that no client has
// had are given up with any retention, again unless the frontend is copying them.
func (c *Consumer) refilterLocked() {
	s, acks := c.stream, c.acks
	c.filter.Release()
	c.filter = s.index.NewFilter(c.settings.Filters...)
	c.skipPassedLocked()
	c.invalidateLocked()
	interest := s.settings.Retention == Interest
	keepsSome := false
	for d := range acks.Unacked {
		if !interest && (d.Phase != ackstate.Held || d.Attempts > 0) || c.isBeingCopiedLocked(d) {
			keepsSome = true
			continue
		}
		if m, ok := s.index.Get(d.Seq); !ok || !c.filter.Matches(m.Subject) {
			acks.Drop(d.Seq)
		}
	}
	acks.Acked = acks.Acked[:0] // the caller sweeps them
	if keepsSome {
		s.consumers.refiltered.add(c)
	}
}

// Reset forgets all deliveries, makes seq the next message to deliver, and returns when that is durable. seq may lie
// beyond the stream's end; 0 means the sequence above the ack floor. With StartWithLastPerSubject, the consumer skips
// the messages that are not the last of their subject at this moment. Dead letters below seq go on waiting.
func (c *Consumer) Reset(ctx context.Context, seq uint64) error {
	s := c.stream
	s.mu.Lock()
	err := c.usableLocked()
	if err == nil && seq != layout.MaxSequence+1 { // that is the position after the highest sequence
		err = checkSequence(seq)
	}
	var selected []uint64
	if err == nil {
		seq = cmp.Or(seq, c.floorLocked().Stream+1)
		selected, err = c.selectionFromLocked(seq)
	}
	if err != nil {
		s.mu.Unlock()
		return err
	}
	lowest := c.lowestHeldLocked()
	c.acks.Reset(seq)
	if len(selected) > 0 {
		c.acks.Restrict(selected, selected[len(selected)-1])
	}
	c.uncounted = nil
	if !c.inOrder {
		c.missed.remove(storage.Range{First: 1, Last: storage.MaxSequence})
	}
	c.missUnindexedLocked(max(c.acks.Next(), c.acks.SelectedTo()+1))
	c.selection.counted = 0
	if c.stored.selectedTo != c.impliedSelectionLocked() { // the document has the old selection
		s.consumers.log.saveLocked(s.writer.batchLocked(), c)
	}
	c.invalidateLocked()
	c.sweepLocked(lowest, c.heldPatternsLocked()...)
	c.propagateLocked()
	c.cursor.notifyLocked()
	if err := s.writer.commitAndUnlock(ctx); err != nil {
		return fmt.Errorf("resetting consumer %q: %w", c.name, err)
	}
	return nil
}

// selectionFromLocked returns the only stored messages that the consumer delivers after a reset to seq, or nothing if
// its start position selects none. It fails if an unindexed message may have replaced one of them.
func (c *Consumer) selectionFromLocked(seq uint64) ([]uint64, error) {
	s := c.stream
	if c.settings.Start != StartWithLastPerSubject || s.settings.MaxPerSubject == 1 {
		return nil, nil
	}
	seqs := c.lastPerSubjectLocked(s.state.Last)
	first, _ := slices.BinarySearch(seqs, seq)
	seqs = seqs[first:]
	if err := s.indexErrLocked(); err != nil || len(seqs) == 0 {
		return nil, err
	}
	return seqs, s.checkKnownLocked(storage.Range{First: seqs[0], Last: storage.MaxSequence})
}

// Delete removes the consumer, and returns when that is durable. Frontend.Ready is not called for it again.
func (c *Consumer) Delete(ctx context.Context) error {
	s := c.stream
	if c.deletionFailed.Load() {
		return c.finishDeletion(ctx)
	}
	s.mu.Lock()
	if err := c.usableLocked(); err != nil {
		s.mu.Unlock()
		return err
	}
	lowest, patterns := c.lowestHeldLocked(), c.heldPatternsLocked()
	c.closeLocked()
	c.sweepLocked(lowest, patterns...)
	if !c.settings.Volatile {
		s.writer.batchLocked().addOps(storeio.DeleteDocument(s.id.ConsumerKey(c.name)))
	}
	if err := s.writer.commitAndUnlock(ctx); err != nil {
		c.deletionFailed.Store(errors.Is(err, ErrStopped))
		return fmt.Errorf("deleting consumer %q: %w", c.name, err)
	}
	return nil
}

// DeletionFailed reports whether Delete has failed with the store. The consumer is then unusable, and Delete must be
// called again. Internal use.
func (c *Consumer) DeletionFailed() bool { return c.deletionFailed.Load() }

// finishDeletion repeats a deletion that has failed with the store. Unless that was applied, the stream has loaded the
// consumer again when it resumed, as another object.
func (c *Consumer) finishDeletion(ctx context.Context) error {
	s := c.stream
	s.mu.Lock()
	err, reloaded := s.stopped, s.consumers.byName[c.name]
	s.mu.Unlock()
	if err == nil && reloaded != nil {
		err = reloaded.Delete(ctx)
	}
	if err == nil {
		c.deletionFailed.Store(false)
	}
	return err
}

// closeLocked removes the consumer from the stream's memory state.
func (c *Consumer) closeLocked() {
	cs := &c.stream.consumers
	cs.removeLocked(c)
	cs.log.forgetLocked(c)
	delete(cs.refiltered, c)
	c.cursor.stopWaitingLocked()
	c.live.setActiveLocked(false)
	c.deleted = true
	c.chargeHeldLocked()
	c.filter.Release()
	c.stream.engine.wheel.Stop(&c.timer)
}
