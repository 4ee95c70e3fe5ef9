package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// Delivery is a message as a consumer hands it out.
type Delivery struct {
	storage.Record
	Position  uint64 // in the order of deliveries
	Attempts  int    // how often the message was delivered, with this one
	Remaining uint64 // messages that were never delivered, after this one
}

// Page is what was taken, and the memory that it lies in. It belongs to whoever takes, and can be used again. The zero Page is ready.
type Page struct {
	Deliveries []Delivery
	// More: there may be more to take now. Otherwise Front.Ready tells when.
	More bool
	// Tentative is set by a taker who may return some: what its delivery settles stays in the stream until [Consumer.Release].
	Tentative bool

	lent  bool // there is something to release
	frame storage.Frame
	seqs  []uint64
	again int    // how many of seqs were delivered before
	turn  uint64 // of the consumer when it was planned
	last  uint64 // if there was nothing behind seqs: the last message of the stream, which the consumer may not want
}

// Take hands out the next messages, those first that are to be delivered again, and counts them as delivered. It may take
// less than asked for, whatever there is. It may wait for the store, so it must not be called from Front.Ready.
func (c *Consumer) Take(ctx context.Context, most int, p *Page) error {
	c.taking.Lock()
	defer c.taking.Unlock()
	for {
		p.Deliveries, p.More = p.Deliveries[:0], false
		if ready, err := c.plan(most, p); ready || err != nil {
			return err
		}
		var damage *storage.DamageError
		if err := c.stream.readAll(ctx, p.seqs, &p.frame); errors.As(err, &damage) {
			c.leaveOut(p, damage)
			continue
		} else if err != nil {
			return fmt.Errorf("consumer %q: %w", c.name, err)
		}
		c.deliver(p)
		if len(p.Deliveries) > 0 {
			return nil
		}
		// All of them went meanwhile, or others come first now.
	}
}

// readAll reads messages by their sequences, as many as come at once. Some may be gone.
func (s *Stream) readAll(ctx context.Context, seqs []uint64, f *storage.Frame) error {
	q := storage.Query{Log: s.id.log(messagesLog), Fields: storage.AllFields}
	first, last := seqs[0], seqs[len(seqs)-1]
	if last-first == uint64(len(seqs)-1) && slices.IsSorted(seqs) {
		q.From, q.To = first, last
	} else {
		q.Seqs = seqs
	}
	return s.store.Read(ctx, &q, f)
}

// leaveOut gives up on the first message that was planned, since the store cannot read it, so that those behind it are delivered. It stays
// in the stream.
func (c *Consumer) leaveOut(p *Page, damage error) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.usableLocked() != nil || c.turn != p.turn {
		return
	}
	l, seq := c.ledger, p.seqs[0]
	s.engine.log.Error("Message cannot be delivered", "account", s.name.Account, "stream", s.name.Stream, "consumer", c.name, "sequence", seq, "error", damage)
	if seq >= l.next {
		l.do(opSkip, seq+1-l.next)
	} else if l.holds(seq) {
		l.do(opExhaust, l.back(seq))
	}
	c.afreshLocked()
	c.movedLocked()
}

// plan lists what is to be delivered next. If there is nothing, or everything is in memory, the page is ready.
func (c *Consumer) plan(most int, p *Page) (ready bool, err error) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := c.usableLocked(); err != nil {
		return false, err
	}
	c.planLocked(most, p)
	if len(p.seqs) == 0 {
		return true, nil
	}
	if s.readTailLocked(p.seqs, &p.frame) {
		c.deliverLocked(p)
	} else if p.again == 0 && p.last == 0 && p.seqs[0] <= s.consumers.told && len(c.live.retained) == 0 {
		c.setLiveLocked(false) // it has fallen behind the tail
	}
	return len(p.Deliveries) > 0, nil
}

func (c *Consumer) planLocked(most int, p *Page) {
	s := c.stream
	p.seqs, p.turn, p.last = p.seqs[:0], c.turn, 0
	c.dry = false
	now := s.engine.clock.Now()
	c.expireLocked(now.UnixNano())
	c.idleLocked() // before the committed state is looked at, so that whatever comes after that is told of
	if c.pausedLocked(now) {
		c.setLiveLocked(false)
		return
	}
	c.planAgainLocked(most, p)
	p.again = len(p.seqs)
	if p.again < most {
		c.planNewLocked(most-p.again, p)
	}
	if len(p.seqs) > 0 {
		c.busyLocked()
	}
}

// idleLocked notes that the front waits for Front.Ready.
func (c *Consumer) idleLocked() {
	if !c.idle {
		c.idle = true
		c.stream.consumers.idle.Add(1)
	}
}

// busyLocked is the opposite. What comes from now on is not told of.
func (c *Consumer) busyLocked() {
	if c.idle {
		c.idle, c.dry = false, false
		c.stream.consumers.idle.Add(-1)
	}
}

// Await has Front.Ready called when a message comes that the consumer wants, whatever there is for it already.
func (c *Consumer) Await() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.idleLocked()
}

// Halt says that nobody wants messages for now. What comes until the next Take is not passed, so that other filters find it.
func (c *Consumer) Halt() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.setLiveLocked(false)
	if c.dry {
		c.scanned, c.dry = max(c.scanned, c.passedLocked()), false
	}
}

// planAgainLocked lists what is to be delivered again.
func (c *Consumer) planAgainLocked(most int, p *Page) {
	l := c.ledger
	for place := l.queue.first; place != 0 && len(p.seqs) < most; {
		d := l.get(place)
		next := d.next
		if _, ok := c.stream.index.get(d.seq); ok {
			p.seqs = append(p.seqs, d.seq)
		} else {
			c.vanishLocked(place)
		}
		place = next
	}
}

// planNewLocked lists what was never delivered.
func (c *Consumer) planNewLocked(most int, p *Page) {
	if c.ledger.next > c.ledger.chosenTo {
		c.ledger.chosen = nil // it was needed for what might have been taken back
	}
	committed, room := c.stream.State().Last, c.room()
	add := func(seq uint64) bool {
		if planned := len(p.seqs) - p.again; planned == min(most, room) {
			if c.stalled = planned == room; room == 0 {
				c.setLiveLocked(false)
			}
			return false
		}
		p.seqs = append(p.seqs, seq)
		return true
	}
	retained := c.live.retained
	addRetained := func(upTo uint64) bool {
		for ; len(retained) > 0 && retained[0].Seq <= upTo; retained = retained[1:] {
			if !add(retained[0].Seq) {
				return false
			}
		}
		return true
	}
	for m := range c.wantedLocked(max(c.ledger.next, c.scanned+1)) {
		if m.seq > committed {
			break
		}
		if !addRetained(m.seq) || !add(m.seq) {
			return
		}
	}
	if !addRetained(committed) {
		return
	}
	p.last, c.sated = committed, len(p.seqs)-p.again == min(most, room)
	if len(p.seqs) == 0 {
		c.scannedLocked(committed)
	}
}

// scannedLocked notes that there is nothing more for the consumer up to a committed message. While it is idle, this holds for every
// message of which it is not told.
func (c *Consumer) scannedLocked(upTo uint64) {
	c.scanned, c.dry = max(c.scanned, upTo), true
	c.setLiveLocked(true)
}

// deliver counts what was read as delivered, unless something else comes first now.
func (c *Consumer) deliver(p *Page) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.usableLocked() == nil && c.turn == p.turn {
		c.deliverLocked(p)
	}
}

func (c *Consumer) deliverLocked(p *Page) {
	s := c.stream
	if c.ledger.terms.ack != AckNone {
		c.ledger.clock(s.engine.clock.Now().UnixNano())
	}
	remaining := c.remainingLocked()
	records, retained := p.frame.Records, c.live.retained
	for i, seq := range p.seqs {
		read := len(records) > 0 && records[0].Seq == seq
		if len(retained) > 0 && retained[0].Seq == seq {
			d := Delivery{Record: retained[0].Record, Remaining: remaining}
			c.giveRetainedLocked(&d)
			p.Deliveries, retained = append(p.Deliveries, d), retained[1:]
			if read {
				records = records[1:]
			}
			continue
		}
		if len(records) == 0 && p.frame.More {
			break
		}
		if !read {
			continue // it went
		}
		if d := (Delivery{Record: records[0], Remaining: remaining}); c.giveLocked(p, &d, i < p.again) {
			remaining = d.Remaining
			p.Deliveries = append(p.Deliveries, d)
		}
		records = records[1:]
	}
	passed, _ := c.live.findRetained(c.ledger.next)
	c.dropRetainedLocked(passed)
	c.movedLocked()
	p.More = true
	if p.last != 0 && !p.frame.More {
		c.idleLocked()
		c.scannedLocked(p.last)
		if s.State().Last == p.last {
			p.More = false
		} else {
			c.busyLocked()
		}
	}
}

// giveLocked counts one message as delivered, if it is still to be.
func (c *Consumer) giveLocked(p *Page, d *Delivery, again bool) bool {
	l := c.ledger
	m, ok := c.stream.index.get(d.Seq)
	switch {
	case !ok:
		return false
	case again:
		first := l.queue.first
		if first == 0 || l.get(first).seq != d.Seq {
			return false // it was settled
		}
		l.do(opRedeliver, 1)
		d.Attempts = int(l.get(first).attempts)
	case d.Seq < l.next:
		return false
	default:
		l.give(d.Seq)
		d.Attempts = 1
		d.Remaining--
		c.rest.count--
	}
	d.Position = l.delivered.Consumer
	if l.terms.ack == AckNone && c.stream.settings.Retention != Limits {
		c.letGoLocked(p, m)
	}
	return true
}
