package state

import (
	"bytes"
	"time"
)

// A client may read any number of bytes before it acknowledges the first message. So a message counts against
// windowBytes only until the connection has written it. Nothing announces that, so a session at the limit polls.
// It then also drops the content of those messages, unless nothing could bring that back for a repeat.

const drainInterval = 50 * time.Millisecond

// awaitDrainLocked starts the timer if the session, or its part of a shared subscription, is beyond windowBytes.
func (out *outbound) awaitDrainLocked(windowBytes int) {
	isFull := out.admittedBytes > windowBytes
	for _, load := range out.loads {
		isFull = isFull || load.bytes > windowBytes
	}
	if isFull && !out.awaitsDrain {
		out.awaitsDrain = true
		out.session.account.manager.wheel.Arm(&out.drainTimer, drainInterval, func(time.Time) { go out.checkDrain() })
	}
}

// checkDrain stops counting the bytes of the sent messages once the connection's output is nearly empty.
func (out *outbound) checkDrain() {
	s := out.session
	s.mu.Lock()
	defer s.mu.Unlock()
	out.awaitsDrain = false
	if !s.activeLocked() {
		return
	}
	windowBytes := out.windowBytes()
	if _, unwritten := s.conn.Target().Outbox().Stats(); int(unwritten) <= windowBytes/8 {
		for _, o := range out.byID {
			if o.phase >= sent {
				out.dropContentLocked(o)
				out.uncountWrittenLocked(o)
			}
		}
		s.flushLocked()
	}
	out.awaitDrainLocked(windowBytes)
}

func (out *outbound) uncountWrittenLocked(o *outgoing) {
	out.admittedBytes -= o.inUse
	if o.load != nil {
		o.load.bytes -= o.size
	}
	o.inUse = 0
	o.size = 0
}

// dropContentLocked frees the memory of a message that the connection has written.
func (out *outbound) dropContentLocked(o *outgoing) {
	// A live connection repeats only at level 4. The consumer would give a shared message to any member.
	consumerRepeats := o.ack != "" && !o.shared && !o.transformed
	if o.content != inMemory || out.session.level < 5 && !consumerRepeats {
		return
	}
	o.writtenSize = len(o.Header) + len(o.Payload)
	o.evict()
	o.content = written
	out.heldBytes -= o.held
	o.held = 0
}

// repeatWrittenLocked repeats a message without content from a new delivery of its consumer.
func (out *outbound) repeatWrittenLocked(o, delivered *outgoing) {
	s := out.session
	if s.level >= 5 || s.paused {
		return
	}
	repeat := o.Delivery
	repeat.Header = delivered.Header
	repeat.Payload = delivered.Payload
	isWithheld := !bytes.Equal(o.Subject, delivered.Subject) // a leaf node may no longer receive it
	if isWithheld || !s.writePublishLocked(&repeat) {
		out.finishLocked(o)
	}
}
