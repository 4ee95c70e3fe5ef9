package state

import (
	"bytes"
	"cmp"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/core/contract"
	"github.com/trellismq/trellis/internal/core/netio"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

// ingest stores the messages that mappings and transforms make of one PUBLISH. It implements the Observer of
// package delivery.
type ingest struct {
	session *Session
	op      *operation
	heldSeq uint64 // of a QoS 2 message
	copies  int
	qos     uint8
	retain  bool
	// certificates are published after the message, since an observer must not publish.
	certificates []contract.Message
}

// ingest publishes a message through the connection, and adds the requests that store it to op.
func (in *inbound) ingest(m *Message, op *operation, heldSeq uint64) netio.Status {
	s := in.session
	in.observer = ingest{session: s, op: op, heldSeq: heldSeq, qos: m.QoS, retain: m.Retain}
	status := s.conn.PublishObserved(m.Subject, m.Reply, m.Header, m.Payload, &in.observer)
	for i := range in.observer.certificates {
		s.conn.Publisher().Source().Publish(&in.observer.certificates[i])
	}
	in.observer = ingest{}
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
		s.conn.Errorf("Publish Violation - Subject %q", m.Subject)
		ing.Refused()
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ing.retain {
		s.in.retainLocked(ing.op, m.Subject, m.Header(), m.Body(), ing.qos)
	} else if name := s.client.Certificate(m.Subject); name != nil && len(m.Body()) > 0 {
		s.in.retainLocked(ing.op, name, nil, m.Body(), 0)
		certificate := contract.NewMessage(s.account.name, name, m.Body())
		ing.certificates = append(ing.certificates, certificate)
	}
	if ing.qos > 0 {
		ing.storeLocked(s.account, s.batchLocked(), m)
	}
	return true
}

// Importing stores a message in the account that exports a service, if MQTT clients use that account.
func (ing *ingest) Importing(m *contract.Message) bool {
	s := ing.session
	a := s.account.manager.readyAccount(m.Account)
	if a == nil || ing.qos == 0 {
		return false
	}
	if ing.heldSeq != 0 && s.resumable {
		if err := a.keepReceipts(s.conn.Link().Detach); err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			ing.op.err = cmp.Or(ing.op.err, err)
			return false
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := newBatch()
	ing.storeLocked(a, b, m)
	a.requester.send(b)
	return true
}

func (*ingest) Mapped([]byte) {}

func (ing *ingest) Refused() {
	ing.session.mu.Lock()
	defer ing.session.mu.Unlock()
	ing.op.reason = NotAuthorized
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
			completed = func(body []byte, err error) {
				if hasReceipt(body) {
					op.receipts = append(op.receipts, r)
				}
				s.in.completeLocked(op, err)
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
func (a *account) appendRetainedBlock(
	dst []byte, name string, block []byte, qos uint8, cleared bool, user string,
) []byte {
	m := a.manager
	dst = appendRetainedHeader(dst, m.config.Topic(name), qos, cleared, m.node, user)
	if !cleared {
		dst = appendProperties(dst, block)
		if a.retainedTTL.Load() {
			dst = appendTTL(dst, block, m.time.Wall())
		}
	}
	return append(dst, crlf...)
}

// retainLocked adds the request that stores or clears a retained message to op.
func (in *inbound) retainLocked(op *operation, subject, block, payload []byte, qos uint8) {
	s := in.session
	a, name := s.account, string(subject)
	block = a.appendRetainedBlock(nil, name, block, qos, len(payload) == 0, s.user())
	op.waiting++
	a.retained.beginWrite()
	s.requestLocked("MS", retainedPrefix, subject, block, payload, func(_ []byte, err error) {
		a.retained.endWrite()
		if err != nil {
			s.conn.Errorf("unable to store retained message for account %q, subject %q: %s",
				a.name, name, redact.Rejection(err))
		}
		in.completeLocked(op, err)
	})
}
