package state

import "github.com/trellismq/trellis/core/netio"

// Publish handles a PUBLISH with QoS above 0, RETAIN or a certificate. It publishes the message through the
// connection, stores it, and acknowledges it. A QoS 2 message is only held, until its PUBREL. It returns More or
// Closed.
func (s *Session) Publish(m *Message) netio.Status {
	s.unsent = true
	if m.QoS == 2 {
		return s.in.hold(m)
	}
	return s.in.publishStored(m)
}

// Refuse acknowledges a PUBLISH that is not published, in order with the others. Level 4 sees a normal acknowledgement.
func (s *Session) Refuse(qos uint8, id uint16, reason Reason, text string) {
	if qos == 0 {
		return
	}
	s.unsent = true
	s.in.refuse(qos, id, reason, text)
}

// Acknowledge handles a PUBACK, PUBREC, PUBREL or PUBCOMP of the client. It returns More or Closed.
func (s *Session) Acknowledge(kind Ack, id uint16, reason Reason) netio.Status {
	s.unsent = true
	if kind == PubRel {
		return s.in.release(id)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out != nil {
		s.out.acknowledgeLocked(kind, id, reason)
	} else if kind == PubRec && reason < Unspecified {
		s.writeAckLocked(PubRel, id, IdentifierNotFound)
	}
	return s.statusLocked()
}

// statusLocked returns Closed once the connection is closed. Until then, a failed session ignores packets.
func (s *Session) statusLocked() netio.Status {
	if s.conn.IsClosed() {
		return netio.Closed
	}
	return netio.More
}

// Start sends what was held back for a CONNACK or SUBACK, which the caller has just written: the packets that a resumed
// session repeats, or the retained messages of new filters. Later messages follow. It may block.
func (s *Session) Start() {
	s.conn.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out != nil {
		s.out.writeRetainedLocked()
	}
	s.paused = false
	if s.out != nil && s.activeLocked() {
		s.out.startLocked()
	}
}
