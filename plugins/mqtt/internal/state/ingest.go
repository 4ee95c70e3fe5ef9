package state

import (
	"bytes"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

const notAuthorizedText = "not authorized to publish on this topic"

// ingest stores the messages that mappings and transforms make of one PUBLISH. It implements the Observer and the
// Confirmer of package delivery.
type ingest struct {
	session   *Session
	publisher *contract.Publisher // the connection's, or its retrier's
	op        *operation
	sent      []byte // the subject to which permissions apply
	payload   []byte // as published
	heldSeq   uint64 // of a QoS 2 message
	outputs   int    // the messages that Publishing has accepted
	copies    int
	qos       uint8
	retain    bool
	notNow    rejection.Rejection // why the message has to be published again; empty if it need not

	// These are sent after the message, since an observer must not publish.
	certificates []contract.Message
	captures     []*streamCopy
}

// ingest publishes a message through the connection, and adds the requests that store it to op. If the connection
// closes during a transform, the message is not published, and one with QoS 2 stays held.
func (in *inbound) ingest(m *Message, op *operation, heldSeq uint64) {
	s := in.session
	mapped, follows := in.mustFollowPostponed(m)
	if follows {
		in.postpone(m, mapped, op, heldSeq, rejection.Rejection{})
		return
	}
	in.ingestThrough(s.conn.PublishObserved, m, op, heldSeq)
}

// publishFunc is a method of the connection or of its retrier.
type publishFunc func(subject, reply, header, body []byte, o contract.Observer) netio.Status

func (in *inbound) ingestThrough(through publishFunc, m *Message, op *operation, heldSeq uint64) {
	s, ing := in.session, &in.observer
	*ing = ingest{session: s, publisher: s.conn.Publisher(), op: op, sent: ing.sent, heldSeq: heldSeq}
	status := ing.publish(m, through)
	switch {
	case status == netio.Closed:
	case ing.notNow.By != "":
		in.postpone(m, ing.sent, op, heldSeq, ing.notNow)
	case op.published != nil:
		s.mu.Lock()
		op.published()
		s.mu.Unlock()
	}
	*ing = ingest{sent: ing.sent[:0]}
}

// publish makes one attempt.
func (ing *ingest) publish(m *Message, through publishFunc) netio.Status {
	ing.payload = m.Payload
	ing.qos = m.QoS
	ing.retain = m.Retain
	status := through(m.Subject, m.Reply, m.Header, m.Payload, ing)
	if len(ing.captures) > 0 {
		ing.session.in.sendCaptures(ing.captures, ing.publisher.SendToStream)
	}
	for i := range ing.certificates {
		ing.publisher.Source().Publish(&ing.certificates[i])
	}
	return status
}

// internalSubject reports whether a subject belongs to the state of sessions, which no MQTT client may write.
func internalSubject(name []byte) bool {
	rest, ok := bytes.CutPrefix(name, []byte("$MQTT."))
	return ok && header.HasPrefix(rest, "JSA.", "sub.", "share.", "deliver.", "sess.", "qos2.", "out.", "rmsgs.")
}

func (ing *ingest) Publishing(m *contract.Message) bool {
	s := ing.session
	if internalSubject(m.Subject) {
		s.conn.DenyPublish(m.Subject)
		ing.Refused()
		return false
	}
	ing.outputs++
	isNew := ing.op.repeats == repeatAll
	s.mu.Lock()
	if ing.op.repeats != repeatCopy {
		ing.retainLocked(m, isNew)
	}
	if ing.qos > 0 {
		ing.storeLocked(s.account, s.batchLocked(), m)
	}
	s.mu.Unlock()
	if ing.retain {
		m.SetHeader(property.ForSubscribers(m.Header()))
	}
	if !isNew {
		ing.repeatImports(m)
	}
	return isNew
}

// retainLocked stores a message that is retained, or its Sparkplug certificate, which is also published if it is new.
func (ing *ingest) retainLocked(m *contract.Message, isNew bool) {
	s := ing.session
	if ing.retain {
		ing.storeRetainedLocked(m.Subject, m.Header(), m.Body(), ing.qos)
		return
	}
	name := s.client.Certificate(m.Subject)
	if name == nil || len(m.Body()) == 0 {
		return
	}
	ing.storeRetainedLocked(name, nil, m.Body(), 0)
	if isNew {
		ing.certificates = append(ing.certificates, contract.NewMessage(s.account.name, name, m.Body()))
	}
}

func (ing *ingest) Mapped(subject []byte) { ing.sent = append(ing.sent[:0], subject...) }

func (ing *ingest) Refused() {
	ing.session.mu.Lock()
	defer ing.session.mu.Unlock()
	ing.op.refuse(NotAuthorized, notAuthorizedText)
}

// Rejected has a message with QoS 1 or 2 published again, if that can help.
func (ing *ingest) Rejected(r rejection.Rejection) (retries bool) {
	if r.Kind == rejection.Unavailable && ing.qos > 0 {
		ing.notNow = r
		return true
	}
	ing.session.mu.Lock()
	defer ing.session.mu.Unlock()
	ing.op.refuse(NotAuthorized, r.Error())
	return false
}

// storeLocked adds the request that stores m in the message stream of a to b.
func (ing *ingest) storeLocked(a *account, b *batch, m *contract.Message) {
	s := ing.session
	op := ing.op
	own := s.account
	block := a.appendMessageFields(b.scratch[:0], m.Header(), ing.qos, ing.retain)
	if s.level >= 5 && a == own && !header.Has(m.Header(), property.Origin) {
		block = appendField(block, property.Origin, s.hash)
	}
	completed := func(_ []byte, err error) { s.in.completeLocked(op, err) }
	if ing.heldSeq != 0 {
		block = appendField(block, fieldID, a.messageID(s, ing.heldSeq, ing.copies))
		if s.resumable {
			r := receipt{a, a.receiptSubject(s, ing.heldSeq, ing.copies)}
			block = appendField(block, fieldReceipt, r.subject)
			complete := completed
			completed = func(body []byte, err error) {
				if hasReceipt(body) {
					op.receipts = append(op.receipts, r)
				}
				complete(body, err)
			}
		}
		ing.copies++
	}
	op.waiting++
	done := s.trackLocked(completed)
	if a != own {
		stored := done
		done = func(body []byte, err error) {
			stored(body, err)
			own.flushDirty()
		}
	}
	a.requester.request(b, "MS", messagePrefix, m.Subject, a.endMessageBlock(block, m.Subject), m.Body(), done)
}

// appendMessageFields appends the header of a message in the message stream, without the end of the block.
func (a *account) appendMessageFields(dst, block []byte, qos uint8, retain bool) []byte {
	start := len(dst)
	dst = appendPub(dst, qos, retain)
	if len(block) == len(dst)-start+len(crlf) && bytes.HasPrefix(block, dst[start:]) {
		return dst // there are no properties
	}
	dst = appendProperties(dst, block)
	if a.messageTTL.Load() {
		dst = appendTTL(dst, block, a.manager.time.Wall())
	}
	return dst
}

// endMessageBlock completes the header of a message in the message stream. Other JetStream domains may store it too.
func (a *account) endMessageBlock(fields, name []byte) []byte {
	block, domain := append(fields, crlf...), a.ackDomain.Load()
	if a.manager.config.Standalone || domain == nil {
		return block
	}
	return a.manager.core.MQTT().AssignShares(a.name, name, block, *domain)
}

// appendRetainedBlock appends the header block of a retained record.
func (a *account) appendRetainedBlock(dst []byte, from retainedSource, block []byte, qos uint8, cleared bool) []byte {
	m := a.manager
	dst = appendRetainedHeader(dst, m.config.Topic(from.subject), qos, cleared, m.node, from.user)
	if from.hasWill && !m.config.Standalone {
		dst = appendField(dst, fieldProcess, m.process)
	}
	if !cleared {
		if from.isRenamed() {
			dst = appendField(dst, fieldRenamed, "1")
		}
		dst = appendProperties(dst, block)
		if a.retainedTTL.Load() {
			dst = appendTTL(dst, block, m.time.Wall())
		}
	}
	return append(dst, crlf...)
}

// storeRetainedLocked adds the request that stores or clears a retained message to the operation.
func (ing *ingest) storeRetainedLocked(subject, block, payload []byte, qos uint8) {
	s, op := ing.session, ing.op
	a, cleared := s.account, len(payload) == 0
	from := retainedSource{user: s.user(), subject: string(subject), hasWill: s.will != nil && s.will.Retain}
	if !cleared && !bytes.Equal(ing.sent, subject) {
		from.sent = string(ing.sent)
	}
	block = a.appendRetainedBlock(nil, from, block, qos, cleared)
	op.waiting++
	a.retained.beginWrite()
	s.requestLocked("MS", retainedPrefix, subject, block, payload, func(body []byte, err error) {
		if err == nil && from.isRenamed() {
			seq, _ := storedSequence(body, nil) // without it, the message is not judged
			a.retained.noteRenamed(from, seq)
		}
		a.retained.endWrite()
		if err != nil {
			op.retainFailed = true
			s.conn.Errorf("unable to store retained message for account %q, subject %q: %s",
				a.name, from.subject, redact.Rejection(err))
		}
		s.in.completeLocked(op, err)
	})
}
