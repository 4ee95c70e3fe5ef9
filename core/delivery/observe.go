package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/rejection"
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

// Confirmer is an [Observer] whose publisher is told that a message is stored. It repeats what a retry can mend.
type Confirmer interface {
	// Rejected is called in place of Refused if a publish transform rejects the message or fails, so that no receiver
	// gets it. It reports whether it will publish the message again.
	Rejected(r rejection.Rejection) (retries bool)
	// Capturing is called after Publishing, whatever that has returned, if a stream of the account captures m and can
	// confirm it. It reports whether it takes over the stream's copy, for [Publisher.SendToStream].
	Capturing(stream string, m *Message) bool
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
	var status netio.Status
	if p.isRetrier {
		o.Mapped(m.Subject)
		status = p.publishOrQueue(s.matcher.lookup(m.Subject), m)
	} else {
		status = p.Publish(m)
	}
	if status == netio.Parked {
		status = p.Await()
	}
	if status == netio.Closed || p.finishQueued() == netio.Closed {
		return netio.Closed
	}
	s.deliverer.output.endRun()
	return netio.More
}

// MayMask reports whether a publish transform that may remove data can get the publisher's messages on a subject.
func (p *Publisher) MayMask(name []byte) bool {
	s := &p.source
	if !s.batch.stagesActive() {
		return false
	}
	account := s.from.account.name
	stages := s.batch.pipeline.For(transform.OnPublish, account)
	if !slices.ContainsFunc(stages, func(stage pipeline.Stage) bool { return stage.MayMask() }) {
		return false
	}
	if e := s.matcher.lookup(name); e.mapping != nil || e.transformsOriginal {
		return true // a mapping may draw another subject each time
	}
	first := slices.IndexFunc(stages, func(stage pipeline.Stage) bool {
		return stage.Concerns(account, s.from.connType, name)
	})
	// The first one may give the message the subject of a later one.
	return first >= 0 && slices.ContainsFunc(stages[first:], func(stage pipeline.Stage) bool { return stage.MayMask() })
}

// PublishTransformed is PublishObserved for the messages that an earlier call has made of one, and that its observer
// has kept from being delivered. They pass no mapping, permission or publish transform again. mapped is what
// Observer.Mapped got then, and isResponse says that only allow_responses has permitted it.
func (p *Publisher) PublishTransformed(mapped []byte, parts []Message, isResponse bool, o Observer) netio.Status {
	if p.finishQueued() == netio.Closed {
		return netio.Closed
	}
	s := &p.source
	s.deliverer.output.endRun()
	s.feedback.observer = o
	defer func() { s.feedback.observer = nil }()
	o.Mapped(mapped)
	lookup := s.matcher.lookup
	if s.batch.stagesActive() {
		lookup = p.finalEntry
	}
	result := publishResult{subject: mapped}
	deliver := func() {
		for i := range parts {
			m := &parts[i]
			m.Account = s.from.account.name
			m.Connection = s.from.own.id
			if isResponse {
				m.MarkDelegated()
			}
			p.deliverTransformed(lookup(m.Subject), m, &result)
		}
	}
	if len(parts) > 1 {
		s.deliverer.splitter.deliverSplit(deliver)
	} else {
		deliver()
	}
	s.deliverer.output.endRun()
	return netio.More
}

// InitRetrier is Init for a second publisher of a connection. It takes only observed messages that have passed mappings
// and permissions on the first.
func (p *Publisher) InitRetrier(d *Dispatcher, c SourceConfig, sender Sender) {
	p.Init(d, c, sender)
	p.isRetrier = true
	p.source.listing = listedByOther
}

// observe shows a resulting message to the observer. It returns the entry with which to deliver m, or nil if the
// observer keeps it from being delivered. A message that a mapping drops has no subject.
func (p *Publisher) observe(e *matchEntry, m *Message) *matchEntry {
	o := p.source.feedback.observer
	if len(m.Subject) == 0 {
		return e
	}
	delivers := o.Publishing(m)
	if c, confirms := o.(Confirmer); confirms {
		e = p.offerCapture(e, m, c, delivers)
	}
	if !delivers {
		return nil
	}
	return e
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
	e := p.decidedEntry(name)
	return e == nil || e.denied || e.byRight // a right holds only for a message whose reply subject is checked
}

// Permits is the opposite of Denies, and also returns the subject after mappings, which is empty if they drop it.
func (p *Publisher) Permits(name []byte) (mapped []byte, permitted bool) {
	e := p.decidedEntry(name)
	if e == nil || e.denied || e.byRight {
		return nil, false
	}
	return slices.Clone(e.subject), true
}

// decidedEntry returns the entry of a subject after mappings and any decision, or nil if the connection has closed.
func (p *Publisher) decidedEntry(name []byte) *matchEntry {
	mt := &p.source.matcher
	e := mt.lookup(name)
	if e.mapping != nil {
		e = mt.applyMapping(e)
	}
	if !e.decidable || !p.mustAsk(e) {
		return e
	}
	if p.awaitDecision(e) == netio.Closed {
		return nil
	}
	return p.decidedEntry(name)
}

// NeedsTransform reports whether the named publish transform selects the publisher's messages on a subject.
func (p *Publisher) NeedsTransform(name string, subject []byte) bool {
	s := &p.source
	account := s.from.account.name
	selects := func(stage *pipeline.Stage) bool {
		return stage.Name == name && stage.Concerns(account, s.from.connType, subject)
	}
	return s.batch.stagesActive() && s.batch.pipeline.AnyStage(transform.OnPublish, account, selects)
}
