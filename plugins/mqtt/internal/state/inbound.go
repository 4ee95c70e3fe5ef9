package state

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/redact"
)

const (
	// maxPipelined is the number of packets that may wait for JetStream before the connection stops reading.
	maxPipelined = 1024
	// maxPipelinedBytes likewise bounds their payloads.
	maxPipelinedBytes = 8 << 20
)

// inbound is the exchanges that the client has started. Session.mu guards it.
type inbound struct {
	session        *Session
	receiveMaximum uint16 // the server's limit in CONNACK, or 0
	observer       ingest // belongs to the connection's goroutine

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
	stored func()

	// These concern a released QoS 2 message.
	receipts     []receipt
	repeats      repetition
	imports      []importedCopy
	retainFailed bool
}

// publishStored publishes and stores a message with QoS 0 or 1.
func (in *inbound) publishStored(m *Message) netio.Status {
	s := in.session
	op := &operation{id: m.ID, bytes: len(m.Payload)}
	s.mu.Lock()
	in.awaitRoomLocked()
	if m.QoS == 1 {
		op.kind = PubAck
		if _, used := in.open[m.ID]; used {
			op.reason = IdentifierInUse
		} else {
			op.final = in.openLocked(m.ID)
		}
	}
	in.enqueueLocked(op)
	accepted := s.activeLocked() && op.reason == Success
	s.mu.Unlock()
	if accepted {
		in.ingest(m, op, 0)
	}
	return in.endOperation(op)
}

func (in *inbound) refuse(qos uint8, id uint16, reason Reason) {
	s := in.session
	op := &operation{kind: PubAck + Ack(qos-1), id: id, reason: reason}
	s.mu.Lock()
	in.awaitRoomLocked()
	in.enqueueLocked(op)
	s.mu.Unlock()
	in.endOperation(op)
}

// openLocked counts an exchange of a level 5 client against the server's receive maximum, and reports whether it did.
func (in *inbound) openLocked(id uint16) bool {
	s := in.session
	if s.level < 5 {
		return false
	}
	put(&in.open, id, struct{}{})
	if limit := int(in.receiveMaximum); limit > 0 && len(in.open) > limit {
		s.failLocked(fmt.Errorf("%w: more than %d unacknowledged messages", ErrReceiveMaximum, limit))
	}
	return true
}

func (in *inbound) awaitRoomLocked() {
	if in.count >= maxPipelined || in.bytes >= maxPipelinedBytes {
		in.blockLocked(func() bool { return in.count <= maxPipelined/2 && in.bytes <= maxPipelinedBytes/2 })
	}
}

// blockLocked is awaitLocked on the connection's goroutine.
func (in *inbound) blockLocked(condition func() bool) {
	s := in.session
	s.mu.Unlock()
	in.detach()
	s.mu.Lock()
	s.awaitLocked(condition)
}

// detach prepares the connection's goroutine for blocking.
func (in *inbound) detach() {
	s := in.session
	s.conn.Flush()
	s.conn.Publisher().Source().BeginWait()
}

// enqueueLocked appends an operation, which stays incomplete at least until endOperation.
func (in *inbound) enqueueLocked(op *operation) {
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

func (in *inbound) endOperation(op *operation) netio.Status {
	s := in.session
	s.mu.Lock()
	defer s.mu.Unlock()
	in.completeLocked(op, nil)
	return s.statusLocked()
}

// completeLocked ends one request of an operation, and writes the responses that are due.
func (in *inbound) completeLocked(op *operation, err error) {
	if op.err == nil {
		op.err = err
	}
	op.waiting--
	if op.waiting == 0 && op.err == nil && op.stored != nil {
		stored := op.stored
		op.stored = nil
		stored()
	}
	for in.first != nil && in.first.waiting == 0 {
		op := in.first
		in.first = op.next
		if in.first == nil {
			in.last = nil
		}
		in.count--
		in.bytes -= op.bytes
		in.respondLocked(op)
	}
}

func (in *inbound) respondLocked(op *operation) {
	s := in.session
	switch {
	case op.kind == 0:
		return
	case op.err != nil && (s.level < 5 || op.kind == PubComp): // the client repeats the packet on its next connection
		s.failLocked(pipelineError(op.id, op.err))
	case errors.Is(op.err, ErrQuota):
		op.reason = QuotaExceeded
	case op.err != nil:
		s.conn.Errorf("JetStream failed a pipelined QoS1/2 operation (pi=%d): %s", op.id, redact.Rejection(op.err))
		op.reason = Unspecified
	}
	if op.final || op.kind == PubRec && op.err != nil {
		delete(in.open, op.id)
	}
	s.writeAckLocked(op.kind, op.id, op.reason)
}
