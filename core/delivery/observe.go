package delivery

import (
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/sdk/transform"
)

// Observer sees what mappings, permissions and transforms make of one published message. It lets a protocol store
// messages besides delivering them. The publisher's goroutine calls it.
type Observer interface {
	// Mapped is called first, with the subject after mappings, to which permissions apply. It must not keep subject.
	Mapped(subject []byte)
	// Publishing is called for each resulting message, and reports whether to deliver it.
	Publishing(m *Message) bool
	// Importing is called for each message that a service import forwards to another account, m.Account. It reports
	// whether it stores a copy there.
	Importing(m *Message) bool
	// Refused is called if permissions deny the message or a publish transform rejects it.
	Refused()
}

// PublicationHolder is an [Observer] of a message that is published later, or never, as an MQTT will is.
type PublicationHolder interface {
	// HoldPublications gets what the named transform publishes about the message, and must copy it. Nothing is sent.
	HoldPublications(name string, messages []transform.Publication)
}

// PublishObserved publishes one message and completes it before it returns More or Closed. It waits for blocking
// transforms, including those of earlier messages.
func (p *Publisher) PublishObserved(m *Message, o Observer) netio.Status {
	if p.finishQueued() == netio.Closed {
		return netio.Closed
	}
	s := &p.source
	s.deliverer.output.endRun()
	inspect := p.inspect
	s.feedback.observer, p.inspect = o, true
	defer func() { s.feedback.observer, p.inspect = nil, inspect }()
	status := p.Publish(m)
	if status == netio.Parked {
		status = p.Await()
	}
	if status == netio.Closed || p.finishQueued() == netio.Closed {
		return netio.Closed
	}
	s.deliverer.output.endRun()
	return netio.More
}

func (p *Publisher) finishQueued() netio.Status {
	for p.Drain() == netio.Parked {
		if p.Await() == netio.Closed {
			return netio.Closed
		}
	}
	return netio.More
}

// Denies reports whether permissions forbid a subject after mappings, except as a response. It may wait for an
// authorizer, and reports true if the connection closes meanwhile.
func (p *Publisher) Denies(name []byte) bool {
	mt := &p.source.matcher
	e := mt.lookup(name)
	if e.mapping != nil {
		e = mt.applyMapping(e)
	}
	if e.decidable && p.mustAsk(e) {
		return p.awaitDecision(e) == netio.Closed || p.Denies(name)
	}
	return e.denied
}
