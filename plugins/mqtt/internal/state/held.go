package state

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Held QoS 2 messages beyond these limits are read back at their PUBREL.
const (
	maxCachedHeld      = 1024
	maxCachedHeldBytes = 4 << 20
)

// heldMessage is a QoS 2 message between its PUBLISH and its PUBCOMP.
type heldMessage struct {
	seq             uint64 // 0 if unknown
	header, payload []byte // nil if not cached
	phase           heldPhase
	foreign         bool // another user has published it

	repeats repetition     // as earlier connections have left it
	imports []importedCopy // of its delivery
	owed    []string       // the capturing streams that lack it
	release *operation     // of this connection, once it has delivered the message
}

// heldPhase is what the connection is doing with a held message.
type heldPhase uint8

const (
	heldWaiting   heldPhase = iota // for its PUBREL
	heldStoring                    // its PUBREC follows
	heldReleasing                  // its PUBCOMP follows
)

// repetition is what a PUBREL still has to do for a held message. If a stream refuses the message, its connection ends
// and the client sends the PUBREL again, but subscribers that need no stream have got the message by then.
type repetition uint8

const (
	repeatAll    repetition = iota
	repeatStores            // the retained message and the copies in message streams
	repeatCopy              // only those copies, which have message IDs and receipts
)

// nextRepetition is for a message that is still held when all requests of its connection have ended.
func (h *heldMessage) nextRepetition() repetition {
	switch {
	case h.release == nil:
		return h.repeats
	case h.release.retainFailed:
		return repeatStores
	}
	return repeatCopy
}

// noteRepetitionsLocked sets Repeats, Imports and Owed of a record.
func (in *inbound) noteRepetitionsLocked(r *record) {
	r.Repeats = nil
	r.Imports = nil
	r.Owed = nil
	for _, h := range in.held {
		if next := h.nextRepetition(); next != repeatAll {
			put(&r.Repeats, h.seq, next)
		}
		if len(h.imports) > 0 {
			put(&r.Imports, h.seq, h.imports)
		}
		owed := h.owed
		if h.release != nil {
			owed = h.release.owed
		}
		if len(owed) > 0 {
			put(&r.Owed, h.seq, owed)
		}
	}
}

// hold stores a QoS 2 message until its PUBREL. It checks the permission now too, since a session may be resumed by
// a user with other rights.
func (in *inbound) hold(m *Message) netio.Status {
	s := in.session
	op := &operation{kind: PubRec, id: m.ID, bytes: len(m.Payload)}
	denied := s.conn.Publisher().Denies(m.Subject)
	if denied && s.conn.IsClosed() { // while it waited for an authorizer
		return netio.Closed
	}
	if denied && s.conn.Permissions().Responses() == nil {
		s.conn.DenyPublish(m.Subject)
		op.refuse(NotAuthorized, notAuthorizedText)
	}
	storable := s.account.mayStoreExchange(anyHeldSubject, m.Subject)
	mayMask := s.conn.Publisher().MayMask(m.Subject) && !s.conn.Publisher().HasLastReleaseRoute()
	s.mu.Lock()
	in.awaitRoomLocked()
	if h := in.held[m.ID]; h != nil && h.phase != heldWaiting { // its outcome decides what this packet is
		in.blockLocked(func() bool { return in.held[m.ID] != h || h.phase == heldWaiting })
	}
	in.enqueueLocked(op)
	_, used := in.open[m.ID]
	switch h := in.held[m.ID]; {
	case h != nil && !h.foreign:
		op.reason = Success
		op.text = ""
	case used:
		op.reason = IdentifierInUse
		op.text = ""
	case op.reason == Success && !storable:
		op.err = fmt.Errorf("a leaf node connection may not carry %.256q to the streams", m.Subject)
	case op.reason == Success:
		in.openLocked(m.ID)
		if !s.activeLocked() {
			break
		}
		h = &heldMessage{phase: heldStoring}
		if mayMask {
			op.preparation = in.newPreparationLocked(h, m, op, denied)
		} else {
			in.storeHeldLocked(h, appendHeldHeader(nil, m, s.publisher(), denied), bytes.Clone(m.Payload), op)
		}
	}
	s.mu.Unlock()
	if op.preparation != nil {
		in.prepare(m, op)
	}
	return in.endOperation(op)
}

// hasPublished reports whether the header block of a held message names the client's user.
func (in *inbound) hasPublished(block []byte) bool {
	return string(field(block, fieldUser)) == fieldValue(in.session.publisher())
}

// storeHeldLocked stores a held message, in place of any that another connection has left under its identifier. That
// one was never released, or else the client would not be sending a PUBLISH.
func (in *inbound) storeHeldLocked(h *heldMessage, block, payload []byte, op *operation) {
	s := in.session
	name := in.heldSubject(op.id)
	in.removeHeldLocked(op.id)
	in.addHeldLocked(op.id, h, block, payload)
	op.waiting++
	stored := func(body []byte, err error) {
		h.seq, err = storedSequence(body, err)
		h.phase = heldWaiting
		if subjectInUse(err) { // the stream of another domain has responded first
			in.uncacheLocked(h)
			err = nil
		} else if err != nil {
			in.removeHeldLocked(op.id)
			if errors.Is(err, errTimeout) { // it may be stored, and would block the next use of the identifier
				s.failLocked(pipelineError(op.id, err))
			}
		}
		in.completeLocked(op, err)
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
	return api.Exceeds(err, api.LimitPerSubject)
}

func (in *inbound) heldSubject(id uint16) string {
	s := in.session
	return s.account.heldSubjectPrefix(s.id) + strconv.Itoa(int(id))
}

// addHeldLocked may keep block and payload.
func (in *inbound) addHeldLocked(id uint16, h *heldMessage, block, payload []byte) {
	if size := len(block) + len(payload); len(in.held) < maxCachedHeld && in.heldBytes+size <= maxCachedHeldBytes {
		h.header = block
		h.payload = payload
		in.heldBytes += size
	}
	put(&in.held, id, h)
	in.mayHold = true
}

func (in *inbound) uncacheLocked(h *heldMessage) {
	in.heldBytes -= len(h.header) + len(h.payload)
	h.header = nil
	h.payload = nil
}

func (in *inbound) removeHeldLocked(id uint16) {
	if h := in.held[id]; h != nil {
		in.uncacheLocked(h)
		delete(in.held, id)
	}
}

func (in *inbound) loadHeld() error {
	s := in.session
	prefix := s.account.heldSubjectPrefix(s.id)
	return s.account.js.Walk(heldStream, prefix+"*", 0, func(m *api.StoredMsg) bool {
		if id := parseID([]byte(strings.TrimPrefix(m.Subject, prefix))); id != 0 {
			s.mu.Lock()
			defer s.mu.Unlock()
			h := &heldMessage{seq: m.Seq, foreign: !in.hasPublished(m.Header), repeats: s.record.Repeats[m.Seq]}
			h.imports = s.record.Imports[m.Seq]
			h.owed = s.record.Owed[m.Seq]
			in.addHeldLocked(id, h, m.Header, m.Data)
		}
		return true
	})
}

// release publishes a held message and then deletes it. If the server fails in between, the client repeats the PUBREL,
// and the message's receipt keeps the stream from storing a second copy.
func (in *inbound) release(id uint16) netio.Status {
	s := in.session
	op := &operation{kind: PubComp, id: id}
	s.mu.Lock()
	in.awaitRoomLocked()
	in.enqueueLocked(op)
	h := in.held[id]
	var held api.StoredMsg
	switch {
	case h == nil:
		op.reason = IdentifierNotFound
	case h.phase == heldStoring:
		s.failLocked(fmt.Errorf("%w: QoS2 PUBREL (pi=%d) received before its PUBREC was sent", ErrProtocol, id))
	case h.phase == heldWaiting && s.activeLocked():
		h.phase = heldReleasing
		op.final = true
		op.repeats = h.repeats
		op.imports = h.imports
		op.owedBefore = h.owed
		held = api.StoredMsg{Seq: h.seq, Header: h.header, Data: h.payload}
	}
	s.mu.Unlock()
	if op.final {
		if err := in.publishHeld(&held, op); err != nil {
			s.fail(err)
		}
	}
	return in.endOperation(op)
}

func (in *inbound) publishHeld(held *api.StoredMsg, op *operation) (err error) {
	s := in.session
	a := s.account
	if s.resumable {
		if err := a.keepReceipts(in.detach); err != nil {
			return pipelineError(op.id, err)
		}
	}
	if held.Header == nil {
		in.detach()
		held, err = a.js.Message(heldStream, api.MsgGetRequest{LastFor: in.heldSubject(op.id)})
		if err != nil {
			return pipelineError(op.id, err)
		}
	}
	if held == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		in.removeHeldLocked(op.id)
		return nil
	}
	m, results, err := decodeHeldRecord(held.Header, held.Data)
	if err != nil {
		s.conn.Link().Detach()
		return errors.Join(err, a.js.DeleteMessage(heldStream, held.Seq))
	}
	seq := held.Seq
	op.published = func() { in.noteReleasedLocked(op, seq) }
	if header.Has(held.Header, fieldResponse) && !in.hasPublished(held.Header) {
		s.conn.Errorf("Publish Violation - Subject %q was left in the session by another user", m.Subject)
		s.mu.Lock()
		defer s.mu.Unlock()
		op.notePublishedLocked()
		return nil
	}
	if results != nil {
		in.ingestResults(m, results, op, seq)
	} else {
		in.ingest(m, op, seq)
	}
	return nil
}

// noteReleasedLocked has a held message deleted once all its copies are stored.
func (in *inbound) noteReleasedLocked(op *operation, seq uint64) {
	s := in.session
	if h := in.held[op.id]; h != nil {
		h.seq = seq
		h.release = op
		h.imports = op.imports
	}
	op.stored = func() {
		op.waiting++
		s.deleteLocked(heldStream, seq, func(err error) {
			in.removeHeldLocked(op.id)
			if err == nil {
				in.deleteReceiptsLocked(op.receipts)
			}
			in.completeLocked(op, err)
		})
	}
}
