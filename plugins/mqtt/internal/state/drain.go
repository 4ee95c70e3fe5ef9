package state

import "time"

// A client may read any number of bytes before it acknowledges the first message. So a message counts against
// windowBytes only until the connection has written it. Nothing announces that, so a session at the limit polls.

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
