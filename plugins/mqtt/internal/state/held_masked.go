package state

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/sdk/transform"
)

// If a publish transform may mask a QoS 2 message, the message passes all its publish transforms at its PUBLISH, and
// only their results are held. Its PUBREL publishes those as they are, on whatever server, so no transform runs twice.
//
// The usual result is one message. Its record has the usual form, with fieldResult added. So a server that does not
// know that field still publishes it, after a second pass through the transforms. Other results need heldParts.

// preparation collects the results of one message. It implements the Observer and the Confirmer of package delivery.
type preparation struct {
	in           *inbound
	op           *operation
	held         *heldMessage
	sent         Message // without its header and payload
	sentSize     int
	responseOnly bool

	// These belong to one attempt.
	mapped []byte
	parts  []transform.Message
	notNow rejection.Rejection
}

// heldParts is the payload of a record with fieldParts.
type heldParts struct {
	Subject []byte     `json:"subject"` // as sent
	Parts   []heldPart `json:"parts"`
}

type heldPart struct {
	Subject []byte `json:"subject"`
	Reply   []byte `json:"reply,omitempty"`
	Header  []byte `json:"hdrs,omitempty"`
	Payload []byte `json:"payload,omitempty"`
}

// heldResults is what the transforms have made of a held message.
type heldResults struct {
	parts        []transform.Message
	masks        []string // that it has passed; nil in the record of an earlier release
	responseOnly bool
}

// newPreparationLocked reserves the identifier of a message for h, until its results are stored or it is refused.
func (in *inbound) newPreparationLocked(h *heldMessage, m *Message, op *operation, responseOnly bool) *preparation {
	in.removeHeldLocked(op.id)
	put(&in.held, op.id, h)
	return &preparation{
		in: in, op: op, held: h, responseOnly: responseOnly, sentSize: len(m.Header) + len(m.Payload),
		sent: Message{Subject: bytes.Clone(m.Subject), Retain: m.Retain, Dup: m.Dup},
	}
}

// prepare passes a message through its transforms, now or when they are available, and then holds the results.
func (in *inbound) prepare(m *Message, op *operation) {
	mapped, follows := in.mustFollowPostponed(m)
	if follows {
		in.postpone(m, mapped, op, 0, rejection.Rejection{})
		return
	}
	p := op.preparation
	status := p.attempt(m, in.session.conn.PublishObserved)
	if status != netio.Closed && p.notNow.By != "" {
		in.postpone(m, p.mapped, op, 0, p.notNow)
	}
}

// attempt runs the transforms. Unless they have said "not now", it then stores their results, or notes the refusal.
func (p *preparation) attempt(m *Message, through publishFunc) netio.Status {
	s := p.in.session
	p.parts = nil
	p.notNow = rejection.Rejection{}
	status := through(m.Subject, m.Reply, m.Header, m.Payload, p)
	if status != netio.Closed && p.notNow.By != "" {
		return status
	}
	block, payload := p.record()
	block = withField(block, fieldMasks, p.masks())
	s.mu.Lock()
	defer s.mu.Unlock()
	size, limit := len(block)+len(payload), s.account.manager.config.MaxPayload()
	if len(payload) > p.sentSize && size > limit && !s.account.manager.config.Standalone { // no route would carry it
		p.op.refuse(Unspecified, fmt.Sprintf("transforms make %d bytes of it, and QoS 2 can hold %d", size, limit))
	}
	switch {
	case status == netio.Closed: // a PUBREC would confirm a message that is not held
		p.op.kind = 0
		p.in.removeHeldLocked(p.op.id)
	case p.op.text != "":
		p.op.final = true
		p.in.removeHeldLocked(p.op.id)
	case s.activeLocked():
		p.in.storeHeldLocked(p.held, block, payload, p.op)
	}
	return status
}

// masks returns the value of fieldMasks.
func (p *preparation) masks() string {
	subjects := [][]byte{p.mapped}
	for _, part := range p.parts {
		subjects = append(subjects, part.Subject)
	}
	a := p.in.session.account
	names, _ := json.Marshal(a.manager.core.Transforms().Delegate(a.name).MasksOn(subjects...)) // they are strings
	return string(names)
}

// record returns the results as they are stored.
func (p *preparation) record() (block, payload []byte) {
	m, user := p.sent, p.in.session.publisher()
	if len(p.parts) == 1 && isHeldUnchanged(p.parts[0].Header, m.Retain) {
		part := p.parts[0]
		m.Reply = part.Reply
		m.Header = part.Header
		block = appendHeldHeader(nil, &m, user, p.responseOnly)
		return withField(block, fieldResult, string(part.Subject)), part.Payload
	}
	all := heldParts{Subject: m.Subject}
	for _, part := range p.parts {
		all.Parts = append(all.Parts, heldPart{part.Subject, part.Reply, part.Header, part.Payload})
	}
	payload, _ = json.Marshal(all) // it has only bytes
	m.Subject = nil                // a server that does not know fieldParts must not publish the payload
	return withField(appendHeldHeader(nil, &m, user, p.responseOnly), fieldParts, "1"), payload
}

// isHeldUnchanged reports whether the usual record keeps all that a header block says.
func isHeldUnchanged(block []byte, retain bool) bool {
	count := func(block []byte) (n int) {
		for name := range header.Fields(block) {
			if string(name) != fieldRetain {
				n++
			}
		}
		return n
	}
	qos, retained, _ := property.Published(block)
	kept := append(appendProperties(appendPub(nil, 2, retain), block), crlf...)
	return qos == 2 && retained == retain && header.HasPrefix(block, header.VersionLine) && count(kept) == count(block)
}

// decodeHeldRecord returns a held message, and its results if it has passed its transforms. The message then has the
// subject as it was sent, and the payload of the record.
func decodeHeldRecord(block, payload []byte) (*Message, *heldResults, error) {
	results := &heldResults{responseOnly: header.Has(block, fieldResponse)}
	if names := header.Get(block, fieldMasks); len(names) > 0 && json.Unmarshal(names, &results.masks) != nil {
		return nil, nil, errInvalidHeld
	}
	if !header.Has(block, fieldParts) {
		m, err := decodeHeld(block, payload)
		name := header.Get(block, fieldResult)
		if err != nil || len(name) == 0 {
			return m, nil, err
		}
		results.parts = []transform.Message{{Subject: name, Reply: m.Reply, Header: m.Header, Payload: payload}}
		return m, results, results.check()
	}
	var all heldParts
	if json.Unmarshal(payload, &all) != nil || !sendable(all.Subject) {
		return nil, nil, errInvalidHeld
	}
	for _, p := range all.Parts {
		part := transform.Message{Subject: p.Subject, Reply: p.Reply, Header: p.Header, Payload: p.Payload}
		results.parts = append(results.parts, part)
	}
	_, retain, _ := property.Published(block)
	return &Message{Subject: all.Subject, Payload: payload, QoS: 2, Retain: retain}, results, results.check()
}

// check refuses what no protocol line can hold.
func (r *heldResults) check() error {
	for _, m := range r.parts {
		hasBadHeader := len(m.Header) > 0 && !header.Valid(m.Header)
		if hasBadHeader || !sendable(m.Subject) || len(m.Reply) > 0 && !sendable(m.Reply) {
			return errInvalidHeld
		}
	}
	return nil
}

// ingestResults is ingest for a held message that has passed its transforms. The user must still have the permission.
func (in *inbound) ingestResults(m *Message, results *heldResults, op *operation, heldSeq uint64) {
	conn := in.session.conn
	in.ingestThrough(func(sent, _, _, _ []byte, o contract.Observer) netio.Status {
		mapped, permitted := conn.Publisher().Permits(sent)
		switch {
		case !permitted && conn.IsClosed(): // while it waited for an authorizer
			return netio.Closed
		case !permitted && !results.responseOnly:
			conn.DenyPublish(sent)
			o.Refused()
			return netio.More
		case len(mapped) == 0:
			mapped = sent
		}
		parts, err := in.withNewMasks(results)
		if err != nil {
			o.Mapped(mapped)
			reportFailure(o, err)
			return netio.More
		}
		return conn.PublishTransformed(mapped, parts, results.responseOnly, o)
	}, m, op, heldSeq)
}

// withNewMasks returns the results of a held message after the masks that were added since its PUBLISH.
func (in *inbound) withNewMasks(results *heldResults) (parts []transform.Message, err error) {
	a := in.session.account
	delegate := a.manager.core.Transforms().Delegate(a.name)
	for _, part := range results.parts {
		outputs, err := delegate.AdmitHeld(context.Background(), part, results.masks)
		if err != nil {
			return nil, err
		}
		parts = append(parts, outputs...)
	}
	return parts, nil
}

// reportFailure tells an observer that publish transforms have not admitted its message.
func reportFailure(o contract.Observer, err error) {
	r, isRejection := errors.AsType[rejection.Rejection](err)
	c, confirms := o.(*ingest)
	if isRejection && confirms {
		c.Rejected(r)
	} else {
		o.Refused()
	}
}

func (p *preparation) Mapped(subject []byte) { p.mapped = bytes.Clone(subject) }

// Publishing keeps the message instead of delivering it.
func (p *preparation) Publishing(m *contract.Message) bool {
	if internalSubject(m.Subject) {
		p.in.session.conn.DenyPublish(m.Subject)
		p.Refused()
		return false
	}
	p.parts = append(p.parts, transform.Message{
		Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply),
		Header: bytes.Clone(m.Header()), Payload: bytes.Clone(m.Body()),
	})
	return false
}

func (*preparation) Importing(*contract.Message) bool { return false }

func (*preparation) Capturing(string, *contract.Message) bool { return false }

func (p *preparation) Refused() { p.refuse(notAuthorizedText) }

func (p *preparation) Rejected(r rejection.Rejection) (retries bool) {
	if r.Kind == rejection.Unavailable {
		p.notNow = r
		return true
	}
	p.refuse(r.Error())
	return false
}

func (p *preparation) refuse(text string) {
	p.in.session.mu.Lock()
	defer p.in.session.mu.Unlock()
	p.op.refuse(NotAuthorized, text)
}
