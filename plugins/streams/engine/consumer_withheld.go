package engine

import (
	"math"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
)

// This file is for deliveries that transforms have kept from their clients. All of it is for internal use.

// Postpone takes back the delivery that a names, which then does not count, and delivers the message again after
// a.Delay. It reports false unless that delivery still awaits its acknowledgement.
func Postpone(c *Consumer, a Acknowledgement) bool { return c.takeBack(a, (*ackstate.State).Delay) }

// SetAside is Postpone for a message that may have to wait for long. Up to MaxHeld such messages do not count towards
// MaxPending. Each keeps its key.
func SetAside(c *Consumer, a Acknowledgement) bool { return c.takeBack(a, (*ackstate.State).SetAside) }

func (c *Consumer) takeBack(a Acknowledgement, delay func(*ackstate.State, uint64, time.Duration, int64)) bool {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.frozenLocked() || c.isForeignLocked(&a) || c.frozenLocked() { // isForeignLocked may release the lock
		return false
	}
	result := c.nakUncountedLocked(&a)
	if !result.Effective {
		return false
	}
	if d, _ := c.acks.Get(a.Seq); d.Pending() { // max_deliver may have been lowered
		delay(c.acks, a.Seq, a.Delay, c.nowLocked())
	}
	c.propagateLocked()
	return true
}

// NoteUnseen stores that no client is working on a message. Its delivery still counts, and it comes again after its ack
// wait.
func NoteUnseen(c *Consumer, seq uint64) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.frozenLocked() {
		return
	}
	c.acks.DelayByAckWait(seq, c.nowLocked())
	c.propagateLocked()
}

// KeepAside restarts the delays of those messages that are set aside. It returns the ones that are not even pending.
func KeepAside(c *Consumer, seqs []uint64, delay time.Duration) (finished []uint64) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.frozenLocked() {
		return nil
	}
	now := c.nowLocked()
	for _, seq := range seqs {
		d, found := c.acks.Get(seq)
		switch {
		case !found || !d.Pending():
			finished = append(finished, seq)
		case c.acks.IsAside(seq):
			c.acks.SetAside(seq, delay, now)
		}
	}
	c.propagateLocked()
	return finished
}

// RoomForRecall returns how many messages [Recall] may queue, so that a fetch of limit messages has them all and keeps
// to MaxPending. If MaxPending allows none, Frontend.Ready says when it does.
func RoomForRecall(c *Consumer, limit int) int {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	window := math.MaxInt
	if c.settings.MaxPending > 0 {
		window = c.settings.MaxPending - c.acks.NumPending() + c.acks.NumAside()
	}
	if window <= 0 {
		c.cursor.blocked = true
		c.cursor.startWaitingLocked()
	}
	return max(0, min(window, limit-c.acks.NumQueued()))
}

// Recall queues those of the messages for redelivery that are set aside.
func Recall(c *Consumer, seqs []uint64) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.frozenLocked() {
		return
	}
	for _, seq := range seqs {
		if c.acks.IsAside(seq) {
			c.acks.Retry(seq)
		}
	}
	c.propagateLocked()
}

// PassOver is [Consumer.AcknowledgeOnly], except that a work queue keeps the message unless it becomes a dead letter.
func PassOver(c *Consumer, a Acknowledgement) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	released := len(c.acks.Acked)
	settled := c.settleOnlyLocked(a)
	if !settled {
		return
	}
	if c.stream.settings.Retention == WorkQueue {
		c.acks.Acked = c.acks.Acked[:released]
	}
	c.propagateLocked()
}
