package state

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/header"
)

// The bodies of acknowledgements to a consumer.
var (
	ackDone     = []byte("+ACK")
	ackProgress = []byte("+WPI")
	ackRetry    = []byte("-NAK")
)

// phase is the progress of a delivery.
type phase uint8

const (
	queued     phase = iota // waits for room in the window
	storing                 // QoS 2: its journal record is being stored
	ready                   // may be written once those before it are
	sent                    // waits for PUBACK or PUBREC
	releasing               // its PUBREL record is being stored
	releasable              // its PUBREL may be written once those before it are
	released                // waits for PUBCOMP
	finished
)

// outgoing is a message on its way to the client.
type outgoing struct {
	Delivery
	origin      origin // zero for a retained message
	ack         string // acknowledges the consumer's message; "" if there is none, or once that is done
	shared      bool
	retained    string // the subject of a retained message
	retainedSeq uint64
	// original is the subject by which permissions judge the message, if a deliver transform has changed it.
	original []byte
	phase    phase
	admitted bool   // it counts against the window
	journal  uint64 // the sequence of its record in the outgoing stream, or 0
	order    uint64 // of its first transmission
	sentAt   time.Time
	charged  int64 // bytes of outbound.copies

	content     content
	size        int         // of the consumer's message, in bytes; 0 once it has left the connection's output
	held        int         // bytes of outbound.heldBytes
	inUse       int         // bytes of outbound.admittedBytes
	load        *memberLoad // that counts it, for a shared subscription
	writtenSize int         // of its header and payload, once its content is written
	transformed bool        // it is an output of deliver transforms
	source      string      // the filter for which its consumer has delivered it; "" for a shared subscription
	own         bool        // the session has published it
	spares      []*outgoing // the copies of other filters, which are acknowledged with it
	// withheldFrom has the members of a shared subscription for which deliver transforms have left nothing of it.
	withheldFrom []runner.Recipient
}

func (o *outgoing) judgedSubject() []byte {
	if o.original != nil {
		return o.original
	}
	return o.Subject
}

// origin identifies a message of a consumer.
type origin struct {
	consumer string
	seq      uint64
	// storedAt is set for a shared subscription. Its consumers have the same name in all JetStream domains and deliver
	// to each other's members, so only the time of a message tells their sequences apart.
	storedAt uint64
}

// outbound is the deliveries of a session with QoS above 0. Session.mu guards it.
//
// A QoS 1 message stays unacknowledged in its consumer until its PUBACK. A QoS 2 message first moves, together with
// its packet identifier, to the outgoing stream, which is the session's journal. Any server thus repeats it under the
// same identifier, by which the client recognizes the duplicate.
type outbound struct {
	session *Session

	consumers map[string]*consumer // by key in record.Consumers
	shares    map[string]*shareGroup
	loads     map[*shareGroup]*memberLoad
	pubRel    string // the delivery subject of the PUBREL consumer, while subscribed

	waiting      []*consumer // those that have arrivals
	copyTimer    clock.Timer
	awaitsCopies bool // copyTimer is running

	untransformed []*outgoing // wait for deliver transforms
	transforming  bool
	copies        *budget.Lease // pays for the outputs of deliver transforms; nil until needed
	retained      []*outgoing   // wait for Start
	queue         []*outgoing   // wait for the window
	pausedAt      int           // length of queue when the deliveries were paused
	sending       []*outgoing   // admitted and not yet written, in order
	releases      []*outgoing   // PUBREC has arrived and PUBREL is not yet written, in order
	byID          map[uint16]*outgoing
	byOrigin      map[origin]*outgoing
	journaled     journaledOrigins
	admitted      int
	admittedBytes int
	heldBytes     int // of the consumers' messages that are in memory
	reloadTimer   clock.Timer
	drainTimer    clock.Timer
	awaitsDrain   bool // drainTimer is running
	lastID        uint16
	lastOrder     uint64
	recovery      *recovery // nil once the unacknowledged messages of the previous connection are queued

	ackWait time.Duration // the shortest of the consumers, or 0
	timer   clock.Timer
	armed   bool
}

func newOutbound(s *Session) *outbound {
	return &outbound{
		session: s, byID: make(map[uint16]*outgoing), byOrigin: make(map[origin]*outgoing), lastID: s.record.LastID,
	}
}

func (out *outbound) window() int {
	s := out.session
	limit := s.account.manager.settings.Load().MaxAckPending
	return min(limit, cmp.Or(int(s.receiveMaximum), limit))
}

// windowBytes returns the size of the admitted messages at which no further one is admitted, until they are
// acknowledged or have left the connection's output. They must fit into that together with repeats and live messages.
func (out *outbound) windowBytes() int {
	return int(min(maxWindowBytes, out.session.conn.Target().Outbox().Limits().MaxPending/4))
}

// nextID returns a free packet identifier, or 0.
func (out *outbound) nextID() uint16 {
	if len(out.byID) == math.MaxUint16 {
		return 0
	}
	for out.lastID++; out.lastID == 0 || out.byID[out.lastID] != nil; {
		out.lastID++
	}
	return out.lastID
}

// pumpLocked admits queued messages to the window, and writes those that are ready, in order.
func (out *outbound) pumpLocked() {
	s := out.session
	if !s.activeLocked() {
		return
	}
	out.armLocked(out.ackWaitLocked() / 3)
	if s.paused || out.recovery != nil || len(out.queue)+len(out.sending) == 0 {
		return
	}
	now := s.account.manager.now()
	window, windowBytes := out.window(), out.windowBytes()
	defer out.awaitDrainLocked(windowBytes)
	for {
		switch {
		case len(out.sending) > 0 && out.sending[0].phase != storing:
			out.transmitLocked(shift(&out.sending), now)
		case len(out.queue) == 0:
			return
		case out.queue[0].phase == finished:
			shift(&out.queue)
		case out.queue[0].content != inMemory:
			out.reloadLocked()
			return
		case out.admitted >= window || out.admittedBytes > windowBytes || !out.admitLocked(out.queue[0], now):
			return
		default:
			shift(&out.queue)
		}
	}
}

func shift[T any](list *[]T) T {
	var zero T
	o := (*list)[0]
	(*list)[0], *list = zero, (*list)[1:]
	if len(*list) == 0 {
		*list = nil
	}
	return o
}

// admitLocked gives a message its place in the window, or drops it. It reports false if no identifier is free.
func (out *outbound) admitLocked(o *outgoing, now time.Time) bool {
	s := out.session
	// Permissions may have changed while it waited, and a resumed session may have another user.
	if !s.subs.mayReceiveLocked(o.judgedSubject()) {
		out.returnLocked(o)
		return true
	}
	if o.ID == 0 {
		if expired(o.Header, out.session.account.manager.time.WallAt(now)) {
			out.finishLocked(o)
			return true
		}
		o.ID = out.nextID()
		if o.ID == 0 {
			return false
		}
		out.byID[o.ID] = o
	}
	o.admitted = true
	o.inUse = len(o.Header) + len(o.Payload)
	out.admitted++
	out.admittedBytes += o.inUse
	out.sending = append(out.sending, o)
	o.phase = ready
	switch {
	case o.QoS < 2 || o.journal != 0:
	case s.account.mayStoreExchange(anyJournalSubject, o.Subject):
		out.journalLocked(o)
	default:
		o.QoS = 1 // without a journal record it may be repeated
	}
	return true
}

func (out *outbound) transmitLocked(o *outgoing, now time.Time) {
	switch {
	case o.phase != ready:
	case out.session.writePublishLocked(&o.Delivery) && o.QoS > 0:
		out.lastOrder++
		o.phase = sent
		o.sentAt = now
		o.order = out.lastOrder
	default:
		out.finishLocked(o)
	}
}

func (s *Session) journalSubject() string { return outPrefix + "pubrel." + s.hash }

// journalLocked stores a QoS 2 message with its identifier, and then acknowledges the consumers' copies.
func (out *outbound) journalLocked(o *outgoing) {
	s := out.session
	o.phase = storing
	block := appendSentHeader(nil, o, s.user())
	s.storeInJournalLocked(block, o.Payload, func(body []byte, err error) {
		o.journal, err = storedSequence(body, err)
		switch {
		case err != nil:
			s.failLocked(pipelineError(o.ID, err))
		case s.superseded(): // the other server may not have seen it, and gets the consumer's message
			s.deleteLocked(outStream, o.journal, func(error) {})
		default:
			out.acknowledgeCopiesLocked(o, append([]*outgoing{o}, o.spares...))
		}
	})
}

// acknowledgeCopiesLocked makes a message in the journal ready once the consumers have confirmed that its copies will
// not come again.
func (out *outbound) acknowledgeCopiesLocked(o *outgoing, copies []*outgoing) {
	s := out.session
	isAcknowledged := func(c *outgoing) bool { return c.ack == "" || c.phase == finished }
	copies = slices.DeleteFunc(copies, isAcknowledged)
	missing := len(copies)
	proceed := func() {
		out.finishAllLocked(o.spares)
		if o.phase == storing {
			o.phase = ready
		}
	}
	if missing == 0 {
		proceed()
	}
	for _, c := range copies {
		out.journaled.add(c.origin, s.account.manager.now())
		s.requestLocked("AK", c.ack, nil, nil, ackDone, func(_ []byte, err error) {
			if err != nil && c.ack != "" { // without c.ack, the consumer is being deleted
				s.failLocked(pipelineError(o.ID, err))
				return
			}
			c.ack = ""
			missing--
			if missing == 0 {
				proceed()
			}
		})
	}
}

// finishLocked ends a delivery. Its identifier stays in use until its journal record is deleted.
func (out *outbound) finishLocked(o *outgoing) {
	s := out.session
	o.phase = finished
	out.copies.Return(o.charged)
	o.charged = 0
	if o.ack != "" {
		s.batchLocked().publish(o.ack, ackDone)
	}
	out.finishAllLocked(o.spares)
	if o.admitted {
		out.admitted--
	}
	out.uncountLocked(o)
	if out.byOrigin[o.origin] == o {
		delete(out.byOrigin, o.origin)
	}
	if o.journal == 0 {
		delete(out.byID, o.ID)
		return
	}
	s.deleteLocked(outStream, o.journal, func(err error) {
		delete(out.byID, o.ID)
		if err != nil {
			s.failLocked(pipelineError(o.ID, err))
		}
	})
}

func (out *outbound) acknowledgeLocked(kind Ack, id uint16, reason Reason) {
	s := out.session
	o := out.byID[id]
	// The client may acknowledge a message of its previous connection before that is repeated.
	published := o != nil && o.Subject != nil && (o.phase == sent || o.Dup && (o.phase == queued || o.phase == ready))
	switch {
	case published && (kind == PubAck || kind == PubRec && reason >= Unspecified):
		out.finishLocked(o)
	case kind == PubComp && o != nil && o.phase == released:
		out.finishLocked(o)
	case kind != PubRec || reason >= Unspecified || o != nil && (o.phase == releasing || o.phase == releasable):
	case published && o.QoS == 2:
		out.releaseOutgoingLocked(o)
	case o != nil && o.phase == released:
		s.writeAckLocked(PubRel, id, Success)
	default:
		s.writeAckLocked(PubRel, id, IdentifierNotFound)
	}
}

// releaseOutgoingLocked replaces the journal record of a message with that of its PUBREL. The message is deleted
// before the PUBREL is sent, since the client would afterwards take it for a new one.
func (out *outbound) releaseOutgoingLocked(o *outgoing) {
	s := out.session
	if o.phase == queued {
		out.queue = slices.DeleteFunc(out.queue, func(other *outgoing) bool { return other == o })
		out.pausedAt = min(out.pausedAt, len(out.queue))
	}
	o.phase = releasing
	o.Header = nil
	o.Payload = nil
	out.releases = append(out.releases, o)
	send := func(err error) {
		if err != nil {
			s.failLocked(pipelineError(o.ID, err))
			return
		}
		o.phase = releasable
		out.writeReleasesLocked()
	}
	block := append(appendField([]byte(header.VersionLine), fieldPubRel, strconv.Itoa(int(o.ID))), crlf...)
	s.storeInJournalLocked(block, nil, func(body []byte, err error) {
		message := o.journal
		o.journal, err = storedSequence(body, err)
		if err != nil || message == 0 {
			send(err)
		} else {
			s.deleteLocked(outStream, message, send)
		}
	})
}

// writeReleasesLocked writes PUBRELs in the order of the PUBRECs, since most clients deliver a message at its PUBREL.
// The deletions that precede them finish in any order.
func (out *outbound) writeReleasesLocked() {
	s := out.session
	for len(out.releases) > 0 && out.releases[0].phase == releasable {
		o := shift(&out.releases)
		o.phase = released
		o.sentAt = s.account.manager.now()
		s.writeAckLocked(PubRel, o.ID, Success)
	}
}

func (out *outbound) ackWaitLocked() time.Duration {
	return cmp.Or(out.ackWait, out.session.account.manager.settings.Load().AckWait)
}

// armLocked starts the timer if it is stopped and a delivery is open or remembered.
func (out *outbound) armLocked(after time.Duration) {
	if !out.armed && (len(out.byID)+len(out.byOrigin) > 0 || !out.journaled.isEmpty()) {
		out.armed = true
		out.session.account.manager.wheel.Arm(&out.timer, after, func(time.Time) { go out.tick() })
	}
}

// tick keeps the consumers from redelivering the open messages. At level 4 it repeats overdue packets itself.
func (out *outbound) tick() {
	s := out.session
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.account.manager.now()
	ackWait := out.ackWaitLocked()
	out.armed = false
	if !s.activeLocked() {
		return
	}
	out.journaled.age(now, ackWait)
	for _, o := range out.byOrigin {
		if o.ack != "" {
			s.batchLocked().publish(o.ack, ackProgress)
		}
	}
	next := ackWait / 3
	_, unwritten := s.conn.Target().Outbox().Stats() // a repeat would only queue up behind that
	if s.level < 5 && !s.paused && out.recovery == nil && unwritten == 0 {
		room := out.windowBytes()
		for _, o := range out.inOrder() {
			if room < 0 { // the others are repeated at a later tick
				break
			}
			if wait := o.sentAt.Add(ackWait).Sub(now); o.phase != sent && o.phase != released {
				continue
			} else if wait > 0 {
				next = min(next, wait)
				continue
			}
			room -= len(o.Header) + len(o.Payload) + o.writtenSize
			o.sentAt = now
			o.Dup = true
			switch {
			case o.phase == released:
				s.writeAckLocked(PubRel, o.ID, Success)
			case o.content == written:
				s.batchLocked().publish(o.ack, ackRetry)
			case !s.writePublishLocked(&o.Delivery):
				out.finishLocked(o)
			}
		}
	}
	out.armLocked(next)
	s.flushLocked()
}

// inOrder returns the deliveries that have an identifier, in the order of their first transmission.
func (out *outbound) inOrder() []*outgoing {
	return slices.SortedFunc(maps.Values(out.byID), func(a, b *outgoing) int { return cmp.Compare(a.order, b.order) })
}
