package state

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/netio"
)

const (
	// maxPipelined is the number of packets that may wait for JetStream before the connection stops reading.
	maxPipelined = 1024
	// maxPipelinedBytes likewise bounds their payloads.
	maxPipelinedBytes = 8 << 20
	// Held QoS 2 messages beyond these limits are read back at their PUBREL.
	maxCachedHeld      = 1024
	maxCachedHeldBytes = 4 << 20
)

// inbound is the exchanges that the client has started.
type inbound struct {
	first, last *operation // in the order of the packets
	count       int
	bytes       int

	held      map[uint16]*heldMessage
	heldBytes int
	mayHold   bool                // the stream may have held messages of the session
	open      map[uint16]struct{} // the identifiers of unfinished exchanges of this connection, at level 5
}

// operation is one packet whose response waits for JetStream, or for earlier packets.
type operation struct {
	next    *operation
	kind    Ack // 0 for a message with QoS 0
	id      uint16
	reason  Reason
	final   bool // the response ends the exchange that inbound.open has
	waiting int  // requests
	bytes   int
	err     error
	// stored, if not nil, is called once when all requests have succeeded, and may add more.
	stored   func()
	receipts []receipt // of a released QoS 2 message
}

// heldMessage is a QoS 2 message between its PUBLISH and its PUBCOMP.
type heldMessage struct {
	seq             uint64 // 0 if unknown
	header, payload []byte // nil if not cached
	storing         bool
	releasing       bool
	foreign         bool // another user has published it
}

// Publish handles a PUBLISH with QoS above 0, RETAIN or a certificate. It publishes the message through the
// connection, stores it, and acknowledges it. A QoS 2 message is only held, until its PUBREL. It returns More or
// Closed.
func (s *Session) Publish(m *Message) netio.Status {
	s.unsent = true
	if m.QoS == 2 {
		return s.hold(m)
	}
	op := &operation{id: m.ID, bytes: len(m.Payload)}
	s.mu.Lock()
	s.awaitRoomLocked()
	if m.QoS == 1 {
		op.kind = PubAck
		if _, used := s.in.open[m.ID]; used {
			op.reason = IdentifierInUse
		} else {
			op.final = s.openLocked(m.ID)
		}
	}
	s.enqueueLocked(op)
	accepted := s.activeLocked() && op.reason == Success
	s.mu.Unlock()
	if accepted {
		s.ingest(m, op, 0)
	}
	return s.endOperation(op)
}

// Refuse acknowledges a PUBLISH that is not published, in order with the others. Level 4 sees a normal acknowledgement.
func (s *Session) Refuse(qos uint8, id uint16, reason Reason) {
	if qos == 0 {
		return
	}
	s.unsent = true
	op := &operation{kind: PubAck + Ack(qos-1), id: id, reason: reason}
	s.mu.Lock()
	s.awaitRoomLocked()
	s.enqueueLocked(op)
	s.mu.Unlock()
	s.endOperation(op)
}

// Acknowledge handles a PUBACK, PUBREC, PUBREL or PUBCOMP of the client. It returns More or Closed.
func (s *Session) Acknowledge(kind Ack, id uint16, reason Reason) netio.Status {
	s.unsent = true
	if kind == PubRel {
		return s.release(id)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acknowledgeLocked(kind, id, reason)
	return s.statusLocked()
}

// statusLocked returns Closed once the connection is closed. Until then, a failed session ignores packets.
func (s *Session) statusLocked() netio.Status {
	if s.conn.IsClosed() {
		return netio.Closed
	}
	return netio.More
}

// openLocked counts an exchange of a level 5 client against the server's receive maximum, and reports whether it did.
func (s *Session) openLocked(id uint16) bool {
	if s.level < 5 {
		return false
	}
	put(&s.in.open, id, struct{}{})
	if limit := int(s.serverReceiveMaximum); limit > 0 && len(s.in.open) > limit {
		s.failLocked(fmt.Errorf("%w: more than %d unacknowledged messages", ErrReceiveMaximum, limit))
	}
	return true
}

func (s *Session) awaitRoomLocked() {
	if s.in.count >= maxPipelined || s.in.bytes >= maxPipelinedBytes {
		s.blockLocked(func() bool { return s.in.count <= maxPipelined/2 && s.in.bytes <= maxPipelinedBytes/2 })
	}
}

// blockLocked is awaitLocked on the connection's goroutine.
func (s *Session) blockLocked(condition func() bool) {
	s.mu.Unlock()
	s.detach()
	s.mu.Lock()
	s.awaitLocked(condition)
}

// detach prepares the connection's goroutine for blocking.
func (s *Session) detach() {
	s.conn.Flush()
	s.conn.Link().Detach()
}

// enqueueLocked appends an operation, which stays incomplete at least until endOperation.
func (s *Session) enqueueLocked(op *operation) {
	in := &s.in
	if in.last == nil {
		in.first = op
	} else {
		in.last.next = op
	}
	in.last = op
	in.count++
	in.bytes += op.bytes
	op.waiting++
}

func (s *Session) endOperation(op *operation) netio.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.completeLocked(op, nil)
	return s.statusLocked()
}

// completeLocked ends one request of an operation, and writes the responses that are due.
func (s *Session) completeLocked(op *operation, err error) {
	if op.err == nil {
		op.err = err
	}
	op.waiting--
	if op.waiting == 0 && op.err == nil && op.stored != nil {
		stored := op.stored
		op.stored = nil
		stored()
	}
	in := &s.in
	for in.first != nil && in.first.waiting == 0 {
		op := in.first
		in.first = op.next
		if in.first == nil {
			in.last = nil
		}
		in.count--
		in.bytes -= op.bytes
		s.respondLocked(op)
	}
}

func (s *Session) respondLocked(op *operation) {
	switch {
	case op.kind == 0:
		return
	case op.err != nil && (s.level < 5 || op.kind == PubComp): // the client repeats the packet on its next connection
		s.failLocked(pipelineError(op.id, op.err))
	case errors.Is(op.err, ErrQuota):
		op.reason = QuotaExceeded
	case op.err != nil:
		s.conn.Errorf("JetStream failed a pipelined QoS1/2 operation (pi=%d): %v", op.id, op.err)
		op.reason = Unspecified
	}
	if op.final || op.kind == PubRec && op.err != nil {
		delete(s.in.open, op.id)
	}
	s.writeAckLocked(op.kind, op.id, op.reason)
}

// hold stores a QoS 2 message until its PUBREL. It checks the permission now too, since a session may be resumed by
// a user with other rights.
func (s *Session) hold(m *Message) netio.Status {
	op := &operation{kind: PubRec, id: m.ID, bytes: len(m.Payload)}
	denied := s.conn.Publisher().Denies(m.Subject)
	if denied && s.conn.Permissions().Responses() == nil {
		s.conn.Errorf("Publish Violation - Subject %q", m.Subject)
		op.reason = NotAuthorized
	}
	s.mu.Lock()
	s.awaitRoomLocked()
	if h := s.in.held[m.ID]; h != nil && (h.releasing || h.storing) { // its outcome decides what this packet is
		s.blockLocked(func() bool { return s.in.held[m.ID] != h || !h.releasing && !h.storing })
	}
	s.enqueueLocked(op)
	_, used := s.in.open[m.ID]
	switch h := s.in.held[m.ID]; {
	case h != nil && !h.foreign:
		op.reason = Success
	case used:
		op.reason = IdentifierInUse
	case op.reason == Success:
		s.openLocked(m.ID)
		if s.activeLocked() {
			s.storeHeldLocked(appendHeldHeader(nil, m, s.publisher(), denied), bytes.Clone(m.Payload), op)
		}
	}
	s.mu.Unlock()
	return s.endOperation(op)
}

// hasPublished reports whether the header block of a held message names the client's user.
func (s *Session) hasPublished(block []byte) bool {
	return string(field(block, fieldUser)) == fieldValue(s.publisher())
}

// storeHeldLocked stores a held message, in place of any that another connection has left under its identifier. That
// one was never released, or else the client would not be sending a PUBLISH.
func (s *Session) storeHeldLocked(block, payload []byte, op *operation) {
	h, name := &heldMessage{storing: true}, s.heldSubject(op.id)
	s.removeHeldLocked(op.id)
	s.addHeldLocked(op.id, h, block, payload)
	op.waiting++
	stored := func(body []byte, err error) {
		h.seq, err = storedSequence(body, err)
		h.storing = false
		if subjectInUse(err) { // the stream of another domain has responded first
			s.uncacheLocked(h)
			err = nil
		} else if err != nil {
			s.removeHeldLocked(op.id)
			if errors.Is(err, errTimeout) { // it may be stored, and would block the next use of the identifier
				s.failLocked(pipelineError(op.id, err))
			}
		}
		s.completeLocked(op, err)
	}
	s.requestLocked("MS", name, nil, block, payload, func(body []byte, err error) {
		if !subjectInUse(err) {
			stored(body, err)
			return
		}
		s.purgeLocked(heldStream, name, func(err error) {
			if err != nil {
				stored(nil, err)
				return
			}
			s.requestLocked("MS", name, nil, block, payload, stored)
		})
	})
}

// subjectInUse reports whether the held stream has refused a message because it has one with that identifier.
func subjectInUse(err error) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && strings.Contains(e.Description, "per subject")
}

func (s *Session) heldSubject(id uint16) string {
	return s.account.heldSubjectPrefix(s.id) + strconv.Itoa(int(id))
}

// addHeldLocked may keep block and payload.
func (s *Session) addHeldLocked(id uint16, h *heldMessage, block, payload []byte) {
	in := &s.in
	if size := len(block) + len(payload); len(in.held) < maxCachedHeld && in.heldBytes+size <= maxCachedHeldBytes {
		h.header = block
		h.payload = payload
		in.heldBytes += size
	}
	put(&in.held, id, h)
	in.mayHold = true
}

func (s *Session) uncacheLocked(h *heldMessage) {
	s.in.heldBytes -= len(h.header) + len(h.payload)
	h.header = nil
	h.payload = nil
}

func (s *Session) removeHeldLocked(id uint16) {
	if h := s.in.held[id]; h != nil {
		s.uncacheLocked(h)
		delete(s.in.held, id)
	}
}

// release publishes a held message and then deletes it. If the server fails in between, the client repeats the PUBREL,
// and the message's receipt keeps the stream from storing a second copy.
func (s *Session) release(id uint16) netio.Status {
	op := &operation{kind: PubComp, id: id}
	s.mu.Lock()
	s.awaitRoomLocked()
	s.enqueueLocked(op)
	h := s.in.held[id]
	var held storedMessage
	switch {
	case h == nil:
		op.reason = IdentifierNotFound
	case h.storing:
		s.failLocked(fmt.Errorf("%w: QoS2 PUBREL (pi=%d) received before its PUBREC was sent", ErrProtocol, id))
	case !h.releasing && s.activeLocked():
		h.releasing = true
		op.final = true
		held = storedMessage{Seq: h.seq, Header: h.header, Data: h.payload}
	}
	s.mu.Unlock()
	if op.final {
		if err := s.publishHeld(&held, op); err != nil {
			s.fail(err)
		}
	}
	return s.endOperation(op)
}

func (s *Session) publishHeld(held *storedMessage, op *operation) (err error) {
	a := s.account
	if s.resumable {
		if err := a.keepReceipts(s.detach); err != nil {
			return pipelineError(op.id, err)
		}
	}
	if held.Header == nil {
		s.detach()
		held, err = a.loadMessage(heldStream, messageQuery{Last: s.heldSubject(op.id)})
		if err != nil {
			return pipelineError(op.id, err)
		}
	}
	if held == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.removeHeldLocked(op.id)
		return nil
	}
	m, err := decodeHeld(held.Header, held.Data)
	if err != nil {
		s.conn.Link().Detach()
		return errors.Join(err, a.deleteMessage(heldStream, held.Seq))
	}
	if header.Has(held.Header, fieldResponse) && !s.hasPublished(held.Header) {
		s.conn.Errorf("Publish Violation - Subject %q was left in the session by another user", m.Subject)
	} else if s.ingest(m, op, held.Seq) == netio.Closed {
		return nil // a transform was interrupted; the message stays held
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	op.reason = Success // PUBCOMP cannot report a refusal
	op.stored = func() {
		op.waiting++
		s.deleteLocked(heldStream, held.Seq, func(err error) {
			s.removeHeldLocked(op.id)
			if err == nil {
				s.deleteReceiptsLocked(op.receipts)
			}
			s.completeLocked(op, err)
		})
	}
	return nil
}
