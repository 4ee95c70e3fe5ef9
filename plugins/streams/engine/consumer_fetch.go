package engine

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// Delivery is a message as a consumer delivers it.
type Delivery struct {
	storage.Record
	Position  uint64 // consumer sequence
	Attempts  int    // number of deliveries of the message, including this one
	Remaining uint64 // matching messages that were never delivered, after this one
}

// Page holds the result of a Fetch and the memory behind it. It belongs to the caller and can be reused. The zero Page
// is ready to use.
type Page struct {
	Deliveries []Delivery
	// More reports that another Fetch may find messages now. Otherwise the consumer calls Frontend.Ready when it may.
	More bool
	// Tentative is set by a caller that may Return some deliveries. Messages that their delivery acknowledges then stay
	// in the stream until [Consumer.Release].
	Tentative bool
	// Pipelined is set by a caller that waits for [Page.Commit] itself. It may fetch into other pages meanwhile, which
	// it must send in the order of their fetches. It is not for consumers with AckNone.
	Pipelined bool
	// Turn is that of the caller, or nil. Fetch ends it before it reads from the store or waits for a commit.
	Turn *runqueue.Turn

	held   bool          // Release has work to do
	commit commit.Waiter // the deliveries must not be sent before this commit
	frame  storage.Frame
	seqs   []uint64 // backs fetch.seqs

	verdicts []Verdict    // of the records in frame
	borrowed *pooledFrame // holds the page's own frame until Release; nil unless frame is borrowed
}

// Commit returns a channel with the result of the commit that a pipelined page's deliveries need, or nil if they need
// none. They must not be sent before it has given nil.
func (p *Page) Commit() <-chan error { return p.commit.Result() }

// Fetch delivers up to limit messages into p, redeliveries first. It may deliver fewer although more are available.
// With a [Selector], or at lost messages, it may deliver none and still set p.More.
// It may wait for the store, so it must not be called from Frontend.Ready.
//
// It passes over lost messages, and fails with ErrUnavailable at one that cannot be read now. Frontend.Ready then says
// when to try again.
//
// In a replicated stream, deliveries that a stored consumer expects acknowledgements for are committed first, so that
// a change of leader takes back no consumer sequence or delivery count that a client has seen. Fetch waits for
// that commit unless the page is pipelined.
func (c *Consumer) Fetch(ctx context.Context, limit int, p *Page) error {
	c.fetchMu.Lock()
	defer c.fetchMu.Unlock()
	p.commit = commit.Waiter{}
	if err := c.fill(ctx, limit, p); err != nil {
		c.noteFailure(err)
		return err
	}
	if p.commit.Committed() || p.Pipelined {
		return nil
	}
	p.Turn.End()
	if err := p.commit.Wait(ctx, &c.stream.store); err != nil {
		p.Deliveries, p.More = p.Deliveries[:0], false
		return fmt.Errorf("consumer %q: %w", c.name, err)
	}
	return nil
}

// fill repeats fetch attempts until one succeeds.
func (c *Consumer) fill(ctx context.Context, limit int, p *Page) error {
	for {
		p.Deliveries, p.More = p.Deliveries[:0], false
		f := fetch{consumer: c, page: p, limit: limit}
		if done, err := f.plan(); done || err != nil {
			return err
		}
		p.Turn.End()
		if f.selective {
			selective := selectiveFetch{fetch: f}
			if err := selective.run(ctx); err != nil && len(p.Deliveries) == 0 {
				return fmt.Errorf("consumer %q: %w", c.name, err)
			}
			return nil
		}
		switch err := f.read(ctx); {
		case err != nil:
			if err := f.passOver(err); err != nil {
				return fmt.Errorf("consumer %q: %w", c.name, err)
			}
			p.More = true
			return nil
		case f.deliver():
			return nil
		case f.absent != nil:
			return fmt.Errorf("consumer %q: %w", c.name, f.absent)
		}
	}
}

// fetch is one attempt to fill a page. It plans the sequences under the stream's lock, reads them without it, and then
// records those that are still deliverable as delivered.
type fetch struct {
	consumer *Consumer
	page     *Page
	limit    int
	maxBytes int // of the page; 0 if the driver chooses

	epoch        uint64 // of the consumer's cursor at planning time
	redeliveries int    // the first so many planned sequences are redeliveries
	end          uint64 // the stream's committed last sequence if the plan has every match up to it, or else 0
	absent       error  // the store lacks a planned message that was not removed
	selective    bool   // nothing was planned, because the consumer needs a selectiveFetch
}

var tailCache = fastpath.Enabled("tail-cache")

// plan chooses the sequences. It returns true if the fetch is complete: there is nothing to deliver, or the messages
// came from the tail cache.
func (f *fetch) plan() (done bool, err error) {
	c, s, p := f.consumer, f.consumer.stream, f.page
	s.mu.Lock()
	defer s.mu.Unlock()
	var pins index.Pins
	defer pins.Release()
	if err := c.preloadFetchLocked(&pins, f.limit); err != nil {
		return false, err
	}
	if err := c.usableLocked(); err != nil {
		return false, err
	}
	if len(c.missed.set) > 0 {
		f.planMissedLocked()
	}
	c.missed.latest = 0
	f.maxBytes = c.pageBytesLocked()
	f.selective = c.selectsLocked()
	if f.selective {
		return false, nil
	}
	c.acks.ForgetKeys()
	if f.planRedeliveriesLocked() {
		window := c.windowLocked()
		f.planNewLocked(min(f.limit-f.redeliveries, window), window)
	}
	if err := s.indexErrLocked(); err != nil || len(p.seqs) == 0 {
		return true, err
	}
	c.cursor.stopWaitingLocked()
	switch inTail := s.reader.tail.Covers(p.seqs); {
	case inTail && tailCache:
		s.reader.tail.Read(p.seqs, &p.frame)
		f.deliverLocked()
	case !inTail && f.redeliveries == 0 && f.end == 0 && p.seqs[0] <= s.consumers.announced &&
		len(c.live.retained) == 0:
		c.live.setActiveLocked(false) // the consumer has fallen behind the tail
	}
	return len(p.Deliveries) > 0, nil
}

const (
	// largeMessage is the mean size in bytes from which a driver's page, which suits the processor's cache, has too
	// few messages for the cost of a commit.
	largeMessage = 16 << 10
	// committedPageBytes is the size of a page of such messages. A consumer's read buffer has room for it.
	committedPageBytes = 1 << 20
)

// commitsDeliveriesLocked reports whether each page of deliveries is committed before it is sent.
func (c *Consumer) commitsDeliveriesLocked() bool {
	return c.stream.replica != nil && c.settings.Ack != AckNone && !c.settings.Volatile
}

// pageBytesLocked returns the size of the next page, or 0 if the driver chooses it.
func (c *Consumer) pageBytesLocked() int {
	if state := &c.stream.state; c.commitsDeliveriesLocked() && state.Bytes > state.Messages*largeMessage {
		return committedPageBytes
	}
	return 0
}

// planMissedLocked queues the missed messages that may be back. With AckNone each gets a page of its own, since Return
// can only rewind consecutive deliveries.
func (f *fetch) planMissedLocked() {
	c := f.consumer
	if c.missedDueLocked() {
		c.requeueMissedLocked(f.limit)
	}
	if c.settings.Ack == AckNone && c.acks.NumQueued() > 0 {
		f.limit = min(f.limit, 1)
	}
}

// planRedeliveriesLocked starts the plan, and reports whether other messages may follow.
func (f *fetch) planRedeliveriesLocked() bool {
	c, p := f.consumer, f.page
	p.seqs, f.epoch, c.cursor.caughtUp = p.seqs[:0], c.cursor.epoch, false
	if c.unavailable != nil {
		c.cursor.stopWaitingLocked() // or a redelivery that cannot be read makes each fetch ask for the next
	}
	c.expireLocked(c.nowLocked())
	c.cursor.startWaitingLocked() // before the committed state is read, so that no later commit goes unannounced
	if c.pausedLocked() {
		c.live.setActiveLocked(false)
		return false
	}
	for seq := range c.acks.Queue {
		if len(p.seqs) >= f.limit {
			break
		}
		switch {
		case !c.stream.index.Contains(seq):
			c.dropRemovedLocked(seq)
		case c.acks.Waits(seq): // it was delivered before it had this key
			c.acks.Hold(seq)
			c.stream.consumers.log.markDirtyLocked(c)
		default:
			p.seqs = append(p.seqs, seq)
		}
	}
	f.redeliveries = len(p.seqs)
	return f.redeliveries < f.limit
}

// planNewLocked adds up to room first deliveries: the committed matching messages, merged with the retained ones.
// window is how many MaxPending allows.
func (f *fetch) planNewLocked(room, window int) {
	c, p := f.consumer, f.page
	c.acks.TrimSelection() // the previous page can no longer be returned
	committed, first := c.stream.State().Last, len(p.seqs)
	add := func(seq uint64) bool {
		if planned := len(p.seqs) - first; planned == room {
			if c.cursor.blocked = planned == window; window == 0 {
				c.live.setActiveLocked(false)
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
	for m := range c.matchingLocked(max(c.acks.Next(), c.cursor.scanned+1)) {
		if m.Seq > committed {
			break
		}
		if !addRetained(m.Seq) || !add(m.Seq) {
			return
		}
	}
	if c.stream.index.Err() != nil || !addRetained(committed) {
		return
	}
	f.end, c.cursor.filledLast = committed, len(p.seqs)-first == room
	if len(p.seqs) == 0 {
		c.cursor.reachedEndLocked(committed)
	}
}

// currentLocked reports whether the plan is still valid.
func (f *fetch) currentLocked() bool {
	return f.consumer.usableLocked() == nil && f.consumer.cursor.epoch == f.epoch
}

// deliver records the messages that were read as delivered. It returns false if there are none, because they were
// removed meanwhile or the plan is out of date.
func (f *fetch) deliver() bool {
	f.consumer.stream.mu.Lock()
	defer f.consumer.stream.mu.Unlock()
	if f.currentLocked() {
		f.deliverLocked()
	}
	return len(f.page.Deliveries) > 0
}

func (f *fetch) deliverLocked() {
	c, s, p := f.consumer, f.consumer.stream, f.page
	if c.settings.Ack != AckNone {
		c.acks.SetClock(c.nowLocked())
	}
	c.remaining.getLocked() // brings the count up to date for each delivery
	records, retained := p.frame.Records, c.live.retained
	for i, seq := range p.seqs {
		var record *storage.Record // nil if the message was removed before the read
		truncated := len(records) == 0 && p.frame.More
		if len(records) > 0 && records[0].Seq == seq {
			record, records = &records[0], records[1:]
		}
		if len(retained) > 0 && retained[0].Seq == seq {
			f.deliverRetainedLocked(&retained[0].Record)
			retained = retained[1:]
		} else if truncated {
			break
		} else if record != nil {
			f.deliverStoredLocked(record, i < f.redeliveries)
			continue
		}
		f.absent = s.checkMissingLocked(seq)
		if f.absent != nil {
			f.end = 0
			break
		}
	}
	f.finishLocked()
}

// finishLocked publishes the changes of a fetch, and sets Page.More.
func (f *fetch) finishLocked() {
	c, p := f.consumer, f.page
	s := c.stream
	c.unavailable = nil
	c.live.dropBeforeLocked(c.acks.Next())
	c.propagateLocked()
	if len(p.Deliveries) > 0 && c.commitsDeliveriesLocked() {
		s.writer.submitLocked()
		p.commit = s.writer.queue.Watch(s.writer.serial)
	}
	p.More = true
	if f.end != 0 && !p.frame.More && !c.missedDueLocked() {
		c.cursor.startWaitingLocked()
		c.cursor.reachedEndLocked(f.end)
		if p.More = s.State().Last != f.end; p.More {
			c.cursor.stopWaitingLocked()
		}
	}
}

// deliverStoredLocked delivers one message, unless it was removed or acknowledged since the plan was made.
func (f *fetch) deliverStoredLocked(r *storage.Record, redelivery bool) {
	c, s := f.consumer, f.consumer.stream
	attempts := 1
	switch {
	case !s.index.Contains(r.Seq):
		return
	case redelivery:
		if attempts = c.acks.Redeliver(r.Seq); attempts == 0 {
			return
		}
	case r.Seq < c.acks.Next():
		return
	default:
		c.acks.Deliver(r.Seq)
		c.remaining.count--
	}
	c.acks.SetMessageTime(r.Seq, r.Time)
	f.emitLocked(r, attempts)
	if c.settings.Ack != AckNone || s.settings.Retention == Limits {
		return
	}
	if f.page.Tentative {
		c.tentative, f.page.held = append(c.tentative, r.Seq), true
	} else {
		c.releaseLocked(r.Seq)
	}
}

// deliverRetainedLocked delivers the copy of a removed message. No acknowledgement is awaited for it.
func (f *fetch) deliverRetainedLocked(r *storage.Record) {
	f.consumer.acks.Deliver(r.Seq)
	f.emitLocked(r, 1)
	f.consumer.dropRemovedLocked(r.Seq)
}

// emitLocked adds the consumer's latest delivery to the page.
func (f *fetch) emitLocked(r *storage.Record, attempts int) {
	c := f.consumer
	if c.missed.set.Contains(r.Seq) && !c.inOrder {
		c.deliveredMissedLocked(r.Seq)
	}
	d := Delivery{*r, c.acks.Delivered().Consumer, attempts, c.remaining.count}
	f.page.Deliveries = append(f.page.Deliveries, d)
}
