package state

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/rejection"
)

const (
	// maxPipelined is the number of packets that may wait for their responses before the connection stops reading.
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
	answered    uint64    // counts the operations that have left the list
	ended       time.Time // when the session let go of its operations; zero until then

	lanes        map[string]*lane // by stream
	chain        string           // with which a new lane begins; empty until the first
	postponed    postponed
	hasPostponed atomic.Bool // spares the usual message the lock
	retrying     sync.Mutex  // held while a postponed message is published; it precedes Session.mu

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
	text    string // why the message is refused, or ""
	final   bool   // the response ends the exchange that inbound.open has
	waiting int    // requests
	bytes   int
	err     error
	// stored, if not nil, is called once when all requests have succeeded, and may add more.
	stored func()
	// published, if not nil, is called with the lock once the message has passed its transforms, or is refused.
	published func()

	preparation *preparation // of a QoS 2 message that passes its transforms before it is held; otherwise nil

	// These concern a released QoS 2 message.
	receipts     []receipt
	repeats      repetition
	imports      []importedCopy
	retainFailed bool
	owedBefore   []string // the capturing streams that an earlier PUBREL has left without the message
	owed         []string // those that have not answered this one
}

// refuse records why no retry can help. The first reason counts.
func (op *operation) refuse(reason Reason, text string) {
	if op.text == "" {
		op.reason = reason
		op.text = text
	}
}

func (op *operation) notePublishedLocked() {
	if op.published != nil {
		op.published()
	}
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

func (in *inbound) refuse(qos uint8, id uint16, reason Reason, text string) {
	s := in.session
	op := &operation{kind: PubAck + Ack(qos-1), id: id, reason: reason, text: text}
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

// blockLocked makes the connection's goroutine wait for a condition. A connection that is not read gets no PINGRESP,
// and cannot acknowledge its deliveries. So it is closed if it has got no response for as long as a request may take.
func (in *inbound) blockLocked(condition func() bool) {
	s := in.session
	s.mu.Unlock()
	in.detach()
	s.mu.Lock()
	m, patience := s.account.manager, s.account.requester.timeout()
	patience += patience / 5 // a request that times out is the better reason
	answered, deadline := in.answered, m.now().Add(patience)
	for s.flushLocked(); !condition() && s.activeLocked() && m.ctx.Err() == nil; s.flushLocked() {
		if in.answered != answered {
			answered = in.answered
			deadline = m.now().Add(patience)
		}
		left := deadline.Sub(m.now())
		if left <= 0 && (len(in.lanes) > 0 || in.hasPostponed.Load()) {
			s.failLocked(ErrHeldUp)
			return
		}
		progress := s.nextProgressLocked()
		s.mu.Unlock()
		m.wait(progress, max(left, minRetryPause))
		s.mu.Lock()
	}
}

// awaitRetry returns when no postponed message is being published. The connection is closed, so none follows.
func (in *inbound) awaitRetry() {
	in.retrying.Lock()
	defer in.retrying.Unlock()
}

// endLocked lets go of the operations that still wait for a stream, at the end of the connection. They never complete,
// so a held message stays for the client's next PUBREL.
func (in *inbound) endLocked() {
	in.ended = in.session.account.manager.now()
	for _, l := range in.lanes {
		for _, c := range l.copies {
			c.op = nil
		}
	}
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
		in.answered++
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
	if op.text == "" || op.err != nil {
		s.writeAckLocked(op.kind, op.id, op.reason)
	} else {
		in.writeRefusalLocked(op)
	}
}

// writeRefusalLocked acknowledges a refused message, and counts it if the client takes that for a success. Level 4 has
// no codes, and PUBCOMP has none for a refusal.
func (in *inbound) writeRefusalLocked(op *operation) {
	s := in.session
	if s.level >= 5 && op.kind != PubComp {
		if s.activeLocked() {
			o := s.outputLocked()
			o.packets = s.client.AppendRefusal(o.packets, op.kind, op.id, op.reason, op.text)
		}
		return
	}
	if op.reason != ImplementationSpecific { // a stream's refusal has been counted as such
		a := s.account
		a.manager.core.Drops().Report(drops.MQTTRefused, 1, s.conn.ID(), func() string {
			reason := rejection.WithoutReason(op.text)
			return fmt.Sprintf("MQTT client %.256q in account %q: %.256q", s.id, a.name, reason)
		})
	}
	s.writeAckLocked(op.kind, op.id, Success)
}
