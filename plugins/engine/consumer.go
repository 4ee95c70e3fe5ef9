package engine

import (
	"errors"
	"math"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// What consumers answer.
var (
	ErrConsumerExists = errors.New("consumer exists already")
	ErrConsumerGone   = errors.New("consumer was deleted")
)

// Consumer is a view of a stream that knows which messages it has handed out and which of them are done. It is safe for
// concurrent use.
type Consumer struct {
	stream *Stream
	name   string

	taking sync.Mutex // held while messages are taken; locked before Stream.mu

	// Guarded by Stream.mu.
	created  time.Time
	number   uint64 // in the log of consumers
	revision uint64 // of the consumer's document
	spare    spareDocument
	settings ConsumerSettings
	config   []byte
	filter   *filter
	ledger   *ledger
	changes  changes // of the ledger, not in a step yet
	noted    bool    // the stream knows that there are some
	image    uint64  // the record of the log of consumers that has the latest image
	imaged   uint64  // how much that log had got when it came
	size     uint64  // bytes that it took
	turn     uint64  // goes up when what is next may be another message than it was
	rest     rest
	live     liveState
	lent     []uint64 // held until Release, by rising sequence
	scanned  uint64   // there is nothing for the consumer up to here, or it has been delivered
	dry      bool     // see scannedLocked
	sated    bool     // the last take got all that it could take: what it scanned beyond that does not count as passed
	idle     bool     // the front waits for Front.Ready
	stalled  bool     // there were new messages, and too many are pending
	gone     bool
	timer    clock.Timer // calls wake
	alarm    int64       // when it does; 0: never
}

// ConsumerState is how far a consumer is.
type ConsumerState struct {
	Delivered Position // the last delivery
	Floor     Position // up to here everything is settled
	Scanned   uint64   // the last sequence that was looked at
	Remaining uint64   // messages that were never delivered
	Pending   int      // delivered, and neither settled nor given up
	Repeated  int      // delivered more than once and not settled
	Queued    int      // of those pending: to be delivered again as soon as somebody takes them
	// Patience is when the last ack wait ends; zero if there is none.
	Patience time.Time
}

// Name is the consumer's name, unique in its stream.
func (c *Consumer) Name() string { return c.name }

// Stream is what it consumes.
func (c *Consumer) Stream() *Stream { return c.stream }

// Created is when the consumer was created.
func (c *Consumer) Created() time.Time { return c.created }

// Settings are those in force.
func (c *Consumer) Settings() ConsumerSettings {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return c.settings
}

// Config is the document that the front gave to AddConsumer or Update.
func (c *Consumer) Config() []byte {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return c.config
}

// State tells how far the consumer is, with what is not durable yet.
func (c *Consumer) State() ConsumerState {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.gone && s.stopped == nil {
		c.expireLocked(s.engine.clock.Now().UnixNano())
	}
	l := c.ledger
	state := ConsumerState{
		Delivered: l.delivered, Floor: l.floor(), Scanned: c.passedLocked(), Remaining: c.remainingLocked(),
		Pending: l.pending, Repeated: l.redelivered, Queued: l.queue.count,
	}
	if at := l.patience(); at != 0 {
		state.Patience = time.Unix(0, at)
	}
	return state
}

// passedLocked is the last sequence that the consumer has looked at, or would have if there had been anything for it.
func (c *Consumer) passedLocked() uint64 {
	if c.sated {
		return c.ledger.next - 1
	}
	passed := max(c.scanned, c.ledger.next-1)
	if c.idle && c.dry {
		passed = max(passed, c.stream.consumers.told)
	}
	return passed
}

// pausedLocked tells whether nothing is delivered for now.
func (c *Consumer) pausedLocked(now time.Time) bool { return now.Before(c.settings.Paused) }

// room is how many new messages may be delivered before some are settled.
func (c *Consumer) room() int {
	if c.settings.MaxPending <= 0 || c.settings.Ack == AckNone {
		return math.MaxInt
	}
	return max(0, c.settings.MaxPending-c.ledger.pending)
}

// readyLocked tells the front, if it waits for that, that there may be something to take.
func (c *Consumer) readyLocked() {
	if c.idle {
		c.busyLocked()
		c.stream.front.Ready(c)
	}
}

// movedLocked looks after what a change of the ledger means for others.
func (c *Consumer) movedLocked() {
	s, l := c.stream, c.ledger
	for _, seq := range l.settled {
		if m, ok := s.index.get(seq); ok {
			s.releaseLocked(m)
		}
	}
	for _, seq := range l.spent {
		if place := l.find(seq); place != 0 {
			c.tellLocked(l.get(place), Exhausted)
		}
	}
	l.settled, l.spent = l.settled[:0], l.spent[:0]
	s.consumers.careful = min(s.consumers.careful, c.carefulLocked())
	if c.changes.size() > 0 && !c.noted {
		c.noted = true
		s.consumers.changed = append(s.consumers.changed, c)
		s.laterLocked()
	}
	if l.queue.count > 0 || c.stalled && c.room() > 0 {
		c.stalled = false
		if !c.pausedLocked(s.engine.clock.Now()) {
			c.readyLocked()
		}
	}
	c.armLocked()
}

// vanishLocked forgets a delivery whose message has left the stream.
func (c *Consumer) vanishLocked(place uint32) {
	d := *c.ledger.get(place)
	c.ledger.drop(place)
	if d.pending() {
		c.tellLocked(&d, Disappeared)
	}
}
