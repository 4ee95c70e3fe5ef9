package engine

import (
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A consumer waits for an unavailable message, and passes over a lost one. It has then missed that message: it still
// holds it, its ack floor stays below it, and it delivers it once it can be read.
//
// The missed messages are in the consumer's document, not in its acknowledgement state. A lost segment is then one
// range, takes no room under MaxPending, and is out of reach of a cumulative acknowledgement.

// missedMessages is what a consumer has passed over. It may include sequences that are gone or do not match.
type missedMessages struct {
	set     seqset.Set
	unsaved bool
	// checked is 1 above the stream's count of recoveries when nothing could be delivered; 0: look again.
	checked uint64
	latest  uint64 // the last one delivered, until the next fetch
}

const (
	maxStoredMissed = 4096 // ranges in a document
	maxMissedVisits = 4096 // messages that one fetch looks at
)

func (m *missedMessages) add(r storage.Range) {
	if r.First <= r.Last && !m.set.Covers(r) {
		m.set.Add(r)
		m.unsaved = true
	}
}

func (m *missedMessages) remove(r storage.Range) {
	if len(m.set) > 0 && m.set.Overlaps(r) {
		m.set.Remove(r)
		m.unsaved = true
	}
}

// stored returns the ranges for the document. It joins those that do not fit, which can only repeat deliveries.
func (m *missedMessages) stored() seqset.Set {
	if len(m.set) <= maxStoredMissed {
		return m.set
	}
	joined := slices.Clone(m.set[:maxStoredMissed])
	joined[maxStoredMissed-1].Last = m.set[len(m.set)-1].Last
	return joined
}

// Unavailable returns the reason why the consumer waits for messages that its stream has, or nil.
func (c *Consumer) Unavailable() error {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	outage := s.Unavailable()
	if outage == nil || s.lacksIndexLocked() {
		return outage
	}
	return c.unavailable
}

// noteFailure makes a consumer whose fetch has met unavailable messages wait for the rechecker.
func (c *Consumer) noteFailure(err error) {
	if !errors.As(err, new(*storeio.UnavailableError)) {
		return
	}
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.usableLocked() == nil {
		c.unavailable = err
		c.cursor.startWaitingLocked()
		c.stream.rechecker.start()
	}
}

// passOver handles a failed read of the planned messages. It returns the error if the consumer must wait.
func (f *fetch) passOver(err error) error {
	c, seqs := f.consumer, f.page.seqs
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	lost, isLost := LostRange(err)
	missedBefore := seqs[0] < c.acks.Next() && c.missed.set.Contains(seqs[0])
	switch {
	case !isLost && !(missedBefore && errors.As(err, new(*storeio.UnavailableError))):
		return err
	case !f.currentLocked():
		return nil
	case isLost:
		c.passLostLocked(seqs, lost)
	default: // what was lost once does not hold up the consumer again
		for _, seq := range seqs {
			if c.missed.set.Contains(seq) {
				c.missUnackedLocked(seq)
			}
		}
		c.missed.checked = s.store.Losses.Recoveries() + 1
	}
	c.invalidateLocked()
	c.propagateLocked()
	return nil
}

// passLostLocked passes over the lost messages at the start of a plan.
func (c *Consumer) passLostLocked(planned []uint64, lost storage.Range) {
	s := c.stream
	for _, seq := range planned {
		switch {
		case !s.index.Contains(seq):
			c.dropRemovedLocked(seq)
		case !lost.Contains(seq):
			return
		case seq < c.acks.Next():
			c.missUnackedLocked(seq)
		default:
			last := min(lost.Last, s.State().Last)
			if seq <= c.acks.SelectedTo() { // the messages up to the next selected one are not wanted
				last = seq
			}
			s.logger().Error("A consumer passes over lost messages", "consumer", c.name, "first", seq, "last", last)
			c.missLocked(storage.Range{First: seq, Last: last})
			c.acks.SkipTo(last + 1)
			return
		}
	}
}

// missUnackedLocked turns a pending or held message into a missed one.
func (c *Consumer) missUnackedLocked(seq uint64) {
	d, ok := c.acks.Get(seq)
	if !ok || !d.Pending() && d.Phase != ackstate.Held {
		return
	}
	c.missLocked(seqset.One(seq))
	if d.Attempts > 0 {
		c.acks.Exhaust(seq) // keeps the number of its deliveries
	} else {
		c.acks.Drop(seq)
	}
}

func (c *Consumer) missLocked(r storage.Range) {
	if c.deliversLateLocked() || c.stream.settings.Retention != Limits {
		c.missed.add(r)
	}
}

// DeliverInOrder is for a consumer whose client, such as a mirror, acknowledges and discards a message that comes after
// later ones. The consumer holds the lost messages that it passes over for good, and its ack floor passes them. This is
// not stored, so a frontend calls it whenever it starts to serve the consumer.
func (c *Consumer) DeliverInOrder() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.inOrder = true
}

// deliversLateLocked reports whether the consumer's client can use a message that comes after later ones.
func (c *Consumer) deliversLateLocked() bool {
	set := &c.settings
	return !c.inOrder && !set.Ordered && !set.Hidden && !(set.Volatile && set.Ack == AckNone)
}

// missUnindexedLocked counts the unindexed messages from a sequence on as missed, since no fetch will meet them.
func (c *Consumer) missUnindexedLocked(from uint64) {
	for _, r := range c.stream.unindexed {
		c.missLocked(storage.Range{First: max(r.First, from), Last: r.Last})
	}
}

// nextMissedLocked returns the first missed sequence from one on that may still be delivered, or 0. It forgets those
// on the way that are gone or do not match.
func (c *Consumer) nextMissedLocked(from uint64) uint64 {
	s := c.stream
	for {
		run, ok := c.missed.set.From(from)
		if !ok {
			return 0
		}
		next := run.Last + 1
		if seq := s.index.Next(run.First, c.filter); seq != 0 {
			next = min(next, seq)
		}
		if unindexed, ok := s.unindexed.From(run.First); ok {
			next = min(next, unindexed.First)
		}
		if next == run.First || s.index.Err() != nil {
			return run.First
		}
		c.missed.set.Remove(storage.Range{First: run.First, Last: next - 1})
	}
}

// floorLocked returns the ack floor.
func (c *Consumer) floorLocked() Position {
	floor := Position(c.acks.Floor())
	if seq := c.nextMissedLocked(0); seq != 0 && !c.inOrder {
		floor.Stream = min(floor.Stream, seq-1)
	}
	return floor
}

// missedDueLocked reports whether some missed message may have become readable.
func (c *Consumer) missedDueLocked() bool {
	return len(c.missed.set) > 0 && c.deliversLateLocked() && c.missed.checked != c.stream.store.Losses.Recoveries()+1
}

// requeueMissedLocked makes up to limit missed messages that are no longer known to be lost the next to be delivered.
// They stay missed until then.
func (c *Consumer) requeueMissedLocked(limit int) {
	limit = min(limit, c.windowLocked(), maxMissedVisits)
	c.cursor.blocked = c.cursor.blocked || limit == 0
	if limit == 0 || c.acks.NumQueued() > 0 {
		return
	}
	recoveries := c.stream.store.Losses.Recoveries()
	seqs := c.readableMissedLocked(limit)
	delivered := c.acks.Delivered()
	switch {
	case len(seqs) == 0:
		c.missed.checked = recoveries + 1
		return
	case delivered.Consumer == 0 || seqs[0] > delivered.Stream: // nothing was delivered since
		c.acks.RetreatTo(min(delivered.Stream, seqs[0]-1))
		if seqs[0] > c.acks.Next() {
			c.acks.SkipTo(seqs[0])
		}
		c.selectMissedLocked()
	default:
		c.acks.Requeue(slices.DeleteFunc(seqs, func(seq uint64) bool { return seq > delivered.Stream }))
	}
	c.missed.unsaved = true // for the snapshot
	c.invalidateLocked()
	c.propagateLocked()
}

// selectMissedLocked puts the missed messages back into the start selection of a consumer that has moved back.
func (c *Consumer) selectMissedLocked() {
	end := c.acks.SelectedTo()
	seqs := slices.Clone(c.acks.SelectedFrom(c.acks.Next()))
	for seq := c.nextMissedLocked(c.acks.Next()); seq != 0 && seq <= end; seq = c.nextMissedLocked(seq + 1) {
		seqs = append(seqs, seq)
	}
	slices.Sort(seqs)
	c.acks.SetSelection(slices.Compact(seqs), end)
}

// readableMissedLocked lists up to limit missed messages that the consumer has passed and that are worth a read.
func (c *Consumer) readableMissedLocked(limit int) (seqs []uint64) {
	s := c.stream
	lost := seqset.Set(s.store.Losses.Loss().Ranges)
	lost.Add(s.unindexed...)
	seq := c.nextMissedLocked(0)
	for ; seq != 0 && seq < c.acks.Next() && len(seqs) < limit; seq = c.nextMissedLocked(seq + 1) {
		if run, ok := lost.From(seq); ok && run.First == seq {
			seq = run.Last
		} else if d, ok := c.acks.Get(seq); !ok || d.Phase == ackstate.Exhausted {
			seqs = append(seqs, seq)
		}
	}
	return seqs
}

// deliveredMissedLocked follows the delivery of a missed message.
func (c *Consumer) deliveredMissedLocked(seq uint64) {
	c.missed.remove(seqset.One(seq))
	if c.settings.Ack == AckNone && c.acks.Holds(seq) {
		acked := len(c.acks.Acked)
		c.acks.Drop(seq)
		c.acks.Acked = c.acks.Acked[:acked] // the fetch releases it
		c.missed.latest = seq
	}
}

// saveWithChangesLocked writes the missed messages and the reasons in the same batch as the changes that cause them.
func (c *Consumer) saveWithChangesLocked() {
	s := c.stream
	if !c.settings.Volatile && c.usableLocked() == nil {
		s.consumers.log.saveLocked(s.writer.batchLocked(), c)
		s.writer.flushLaterLocked()
	}
}
