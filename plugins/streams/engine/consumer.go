package engine

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
)

// Consumer delivers the messages of a stream and tracks their acknowledgements. It is safe for concurrent use.
type Consumer struct {
	deletionFailed atomic.Bool // it is closed, but its store may still have it

	stream  *Stream
	name    string
	fetchMu wait.Mutex // serializes Fetch; locked before Stream.mu

	// Guarded by Stream.mu.
	created   time.Time
	settings  ConsumerSettings
	config    []byte // the frontend's
	filter    *index.Filter
	acks      *ackstate.State
	tentative []uint64 // sorted sequences that were delivered with AckNone and stay held until Release
	deleted   bool
	timer     clock.Timer // calls wake
	wakeAt    int64       // when timer fires, in Unix nanoseconds; 0: it is not armed
	ahead     int64       // nanoseconds by which the clock of acks is ahead of the stream time

	cursor    cursor
	remaining remainingCount
	live      liveDelivery
	routing   routing
	stored    storedConsumer
	selection selection
	charge    heldCharge
	activity  Activity
	evictions consumerEvictions

	uncounted seqset.Set // the consumer sequences of the latest uncounted naks; not stored

	missed      missedMessages
	reasons     terminationReasons
	inOrder     bool  // see DeliverInOrder
	unavailable error // why the last read has failed
}

func newConsumer(s *Stream, name string) *Consumer {
	c := &Consumer{stream: s, name: name}
	c.cursor.consumer, c.remaining.consumer, c.live.consumer = c, c, c
	c.evictions.consumer = c
	c.selection.maxHeld = MaxHeld
	return c
}

// Position is a point in both the consumer's sequence, which also counts redeliveries, and the stream's sequence.
type Position struct{ Consumer, Stream uint64 }

// ConsumerState is the progress of a consumer.
type ConsumerState struct {
	Delivered Position // of the last delivery
	Floor     Position // the ack floor: no message up to here is pending, or was lost before its delivery
	Scanned   uint64   // highest stream sequence that the consumer has passed, whether or not it matched
	Remaining uint64   // matching messages that were never delivered or are held; the selector may skip some
	Pending   int      // delivered messages that are neither acknowledged nor exhausted
	Repeated  int      // unacknowledged messages that were delivered more than once
	Queued    int      // pending messages that the next fetch will redeliver
	Held      int      // messages that wait for an earlier one with the same key, or have just stopped waiting
	// Skipped counts the messages that the selector has skipped since the last Reset, and Failures those of them that
	// it could not examine.
	Skipped, Failures uint64
	// Patience is the time at which the last ack wait or delay ends; zero if none is running.
	Patience time.Time
	// Evicted is what the limits have taken from the consumer. Internal use.
	Evicted Evicted
	// Aside counts the pending messages that are set aside. Internal use.
	Aside int
}

// Name returns the consumer's name, which is unique in its stream.
func (c *Consumer) Name() string { return c.name }

// Stream returns the consumer's stream.
func (c *Consumer) Stream() *Stream { return c.stream }

// Created returns the consumer's creation time.
func (c *Consumer) Created() time.Time { return c.created }

// Settings returns the current settings.
func (c *Consumer) Settings() ConsumerSettings {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return c.settings
}

// Config returns the frontend's configuration, as passed to AddConsumer or Update.
func (c *Consumer) Config() []byte {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return c.config
}

// CountRemaining brings ConsumerState.Remaining up to date. It fails if the index cannot be read.
func (c *Consumer) CountRemaining() error {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return c.remaining.refreshLocked()
}

// State returns the consumer's progress, including uncommitted changes. Remaining may be too low where CountRemaining
// would fail.
func (c *Consumer) State() ConsumerState {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = c.remaining.refreshLocked() // after a failure, getLocked tries again
	if c.usableLocked() == nil {
		c.expireLocked(c.nowLocked())
	}
	acks := c.acks
	state := ConsumerState{
		Delivered: Position(acks.Delivered()), Floor: c.floorLocked(),
		Scanned: c.cursor.passedLocked(), Remaining: c.remaining.getLocked() + uint64(acks.NumHeld()),
		Pending: acks.NumPending(), Repeated: acks.NumRedelivered(), Queued: acks.NumQueued(),
		Held: acks.NumHeld(), Skipped: acks.Skipped().Messages, Failures: acks.Skipped().Failures,
		Evicted: c.evictions.counts, Aside: acks.NumAside(),
	}
	if at := acks.LastDeadline(); at != 0 {
		state.Patience = c.wallTimeLocked(time.Unix(0, at))
	}
	return state
}

// usableLocked returns an error if the consumer is deleted or its stream has stopped.
func (c *Consumer) usableLocked() error {
	if c.deleted {
		return ErrConsumerGone
	}
	if c.stream.stopped != nil {
		return c.stream.stopped
	}
	return c.stream.indexErrLocked()
}

// frozenLocked reports whether the acknowledgement state must not be changed here.
func (c *Consumer) frozenLocked() bool { return c.deleted || c.stream.followingLocked() }

func (c *Consumer) pausedLocked() bool {
	return !c.settings.Paused.IsZero() && c.stream.engine.clock.Wall().Before(c.settings.Paused)
}

// windowLocked returns how many new messages MaxPending still allows.
func (c *Consumer) windowLocked() int {
	if c.settings.MaxPending <= 0 || c.settings.Ack == AckNone {
		return math.MaxInt
	}
	return max(0, c.settings.MaxPending-c.acks.NumPending()+min(c.acks.NumAside(), MaxHeld))
}

// propagateLocked must follow every change of the acknowledgement state. It releases acknowledged messages, reports
// exhausted ones, schedules the write of the changes, wakes the frontend and arms the timer.
func (c *Consumer) propagateLocked() {
	s, acks := c.stream, c.acks
	if c.missed.unsaved || c.owesReasonsLocked() {
		c.saveWithChangesLocked()
	}
	for _, seq := range acks.Acked {
		c.releaseLocked(seq)
	}
	for _, seq := range acks.NewlyExhausted {
		if d, ok := acks.Get(seq); ok {
			c.emitLocked(Exhausted, d)
		}
	}
	acks.Acked, acks.NewlyExhausted = acks.Acked[:0], acks.NewlyExhausted[:0]
	s.consumers.trackLocked(c)
	s.consumers.log.markDirtyLocked(c)
	c.chargeHeldLocked()
	keyed := acks.TracksKeys()
	if keyed {
		c.noteReleasesLocked()
	}
	if acks.NumQueued() > 0 || c.cursor.blocked && c.windowLocked() > 0 || keyed && c.heldMayGoLocked() {
		c.cursor.blocked = false
		if !c.pausedLocked() {
			c.cursor.notifyLocked()
		}
	}
	c.armLocked()
}

// emitLocked reports an event about a delivery to the frontend.
func (c *Consumer) emitLocked(kind EventKind, d ackstate.Delivery) {
	c.stream.writer.emitLocked(Event{
		Kind: kind, Consumer: c, Seq: d.Seq, Position: d.ConsumerSeq, Attempts: int(d.Attempts),
		Reason: c.reasons.of(d),
	})
}

// dropRemovedLocked ends the delivery of a message that has left the stream, and reports whether there was one.
func (c *Consumer) dropRemovedLocked(seq uint64) bool {
	c.reasons.remove(seq)
	d, ok := c.acks.Get(seq)
	if !ok {
		return false
	}
	if c.acks.Drop(seq); d.Pending() {
		c.emitLocked(Disappeared, d)
	}
	c.chargeHeldLocked()
	if c.acks.TracksKeys() {
		c.noteReleasesLocked()
	}
	if c.acks.TracksKeys() || c.cursor.blocked {
		c.cursor.notifyLocked()
	}
	if c.stream.replica != nil { // a restart would repeat the drop, but followers only replay the log
		c.stream.consumers.log.markDirtyLocked(c)
	}
	return true
}

// invalidateLocked discards everything cached about the undelivered messages, after the position or filter changed.
func (c *Consumer) invalidateLocked() {
	c.live.dropLocked(len(c.live.retained))
	c.cursor.resetLocked()
	c.remaining.valid = false
	c.stream.consumers.trackLocked(c)
}

// expireLocked queues the redeliveries that are due at now, in Unix nanoseconds.
func (c *Consumer) expireLocked(now int64) {
	for _, seq := range c.acks.DeferredUntil(now) {
		c.applyDeferredLocked(seq, c.acks.DeferredOf(seq))
	}
	c.acks.Expire(now)
	c.propagateLocked()
}

// armLocked sets the timer for the next redelivery or the end of a pause. It never postpones the timer: an early
// wake-up just arms the next one, so most acknowledgements need not read the clock.
func (c *Consumer) armLocked() {
	e := c.stream.engine
	at, ok := c.acks.NextDeadline()
	if c.pausedLocked() {
		end := ttl.ExpiresAt(c.nowLocked(), c.settings.Paused.Sub(e.clock.Wall()))
		at = min(at, end)
		ok = true
	}
	if !ok || c.wakeAt != 0 && c.wakeAt <= at {
		return
	}
	c.wakeAt = at
	e.wheel.Arm(&c.timer, time.Duration(at-c.nowLocked()), func(time.Time) { e.tasks.Go(c.wake) })
}

// wake handles the timer.
func (c *Consumer) wake() {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.wakeAt = 0; c.usableLocked() != nil {
		return
	}
	c.expireLocked(c.nowLocked())
	if !c.settings.Paused.IsZero() && !c.pausedLocked() {
		c.cursor.notifyLocked()
	}
}
