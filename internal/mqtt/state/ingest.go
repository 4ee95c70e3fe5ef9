package state

import (
	"bytes"
	"cmp"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/netio"
	"github.com/trellismq/trellis/internal/mqtt/property"
)

// ingest stores the messages that mappings and transforms make of one PUBLISH. It implements [delivery.Observer].
type ingest struct {
	session *Session
	op      *operation
	heldSeq uint64 // of a QoS 2 message
	copies  int
	qos     uint8
	retain  bool
	// certificates are published after the message, since an observer must not publish.
	certificates []delivery.Message
}

// ingest publishes a message through the connection, and adds the requests that store it to op.
func (s *Session) ingest(m *Message, op *operation, heldSeq uint64) netio.Status {
	s.observer = ingest{session: s, op: op, heldSeq: heldSeq, qos: m.QoS, retain: m.Retain}
	status := s.conn.PublishObserved(m.Subject, m.Reply, m.Header, m.Payload, &s.observer)
	for i := range s.observer.certificates {
		s.conn.Publisher().Source().Publish(&s.observer.certificates[i])
	}
	s.observer = ingest{}
	return status
}

// internalSubject reports whether a subject belongs to the state of sessions, which no MQTT client may write.
func internalSubject(name []byte) bool {
	rest, ok := bytes.CutPrefix(name, []byte("$MQTT."))
	return ok && header.HasPrefix(rest, "JSA.", "sub.", "share.", "deliver.", "sess.", "qos2.", "out.", "rmsgs.")
}

func (in *ingest) Publishing(m *delivery.Message) bool {
	s := in.session
	if internalSubject(m.Subject) {
		s.conn.Errorf("Publish Violation - Subject %q", m.Subject)
		in.Refused()
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if in.retain {
		s.retainLocked(in.op, m.Subject, m.Header(), m.Body(), in.qos)
	} else if name := s.client.Certificate(m.Subject); name != nil && len(m.Body()) > 0 {
		s.retainLocked(in.op, name, nil, m.Body(), 0)
		in.certificates = append(in.certificates, delivery.BuildMessage(nil, s.account.name, name, nil, nil, m.Body()))
	}
	if in.qos > 0 {
		in.storeLocked(s.account, s.batchLocked(), m)
	}
	return true
}

// Importing stores a message in the account that exports a service, if MQTT clients use that account.
func (in *ingest) Importing(m *delivery.Message) bool {
	s := in.session
	a := s.account.manager.readyAccount(m.Account)
	if a == nil || in.qos == 0 {
		return false
	}
	if in.heldSeq != 0 && s.resumable {
		if err := a.keepReceipts(s.conn.Link().Detach); err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			in.op.err = cmp.Or(in.op.err, err)
			return false
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := newBatch()
	in.storeLocked(a, b, m)
	a.api.send(b)
	return true
}

func (in *ingest) Refused() {
	in.session.mu.Lock()
	defer in.session.mu.Unlock()
	in.op.reason = NotAuthorized
}

// storeLocked adds the request that stores m in the message stream of a to b.
func (in *ingest) storeLocked(a *account, b *batch, m *delivery.Message) {
	s := in.session
	op := in.op
	own := in.session.account
	block := a.appendMessageFields(b.scratch[:0], m.Header(), in.qos, in.retain)
	if s.level >= 5 && a == own && !header.Has(m.Header(), property.Origin) {
		block = appendField(block, property.Origin, s.hash)
	}
	completed := func(_ []byte, err error) { s.completeLocked(op, err) }
	if in.heldSeq != 0 {
		block = appendField(block, fieldID, a.messageID(s, in.heldSeq, in.copies))
		if s.resumable {
			r := receipt{a, a.receiptSubject(s, in.heldSeq, in.copies)}
			block = appendField(block, fieldReceipt, r.subject)
			completed = func(body []byte, err error) {
				if hasReceipt(body) {
					op.receipts = append(op.receipts, r)
				}
				s.completeLocked(op, err)
			}
		}
		in.copies++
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
	a.api.request(b, "MS", messagePrefix, m.Subject, a.endMessageBlock(block, m.Subject), m.Body(), done)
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
		dst = appendTTL(dst, block, a.manager.now())
	}
	return dst
}

// endMessageBlock completes the header of a message in the message stream. Other JetStream domains may store it too.
func (a *account) endMessageBlock(fields, name []byte) []byte {
	block, domain := append(fields, crlf...), a.ackDomain.Load()
	if a.manager.config.Standalone || domain == nil {
		return block
	}
	return a.manager.dispatcher.AssignShares(a.name, name, block, *domain)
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
			dst = appendTTL(dst, block, m.now())
		}
	}
	return append(dst, crlf...)
}

// retainLocked adds the request that stores or clears a retained message to op.
func (s *Session) retainLocked(op *operation, subject, block, payload []byte, qos uint8) {
	a, name := s.account, string(subject)
	block = a.appendRetainedBlock(nil, name, block, qos, len(payload) == 0, s.user())
	op.waiting++
	a.retained.beginWrite()
	s.requestLocked("MS", retainedPrefix, subject, block, payload, func(_ []byte, err error) {
		a.retained.endWrite()
		if err != nil {
			s.conn.Errorf("unable to store retained message for account %q, subject %q: %v", a.name, name, err)
		}
		s.completeLocked(op, err)
	})
}
