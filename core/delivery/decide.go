package delivery

import (
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// Decider is a [Sender] that can have the subjects of a list authorize decided. For any other, they are denied.
type Decider interface {
	// HasPermit reports whether a yes is remembered. When that ends, the sender must invalidate the source.
	HasPermit(subject []byte) bool
	// PublishState returns what the latest permissions and the remembered answers say.
	PublishState(subject []byte) decision.State
	// ExpectsResponse reports what Sender.UseResponse would, and uses up nothing.
	ExpectsResponse(subject []byte) bool
	// AwaitDecision suspends the publisher until there is an answer, and begins a batch with the latest permissions. It
	// reports false if the connection has closed.
	AwaitDecision(subject string) bool
}

// applyPermit lifts the denial of a subject for which the sender remembers a yes.
func (eb *entryBuilder) applyPermit(e *matchEntry) {
	decider, canAsk := eb.from.sender.(Decider)
	if !canAsk || e.reserved || !eb.publishCheck.permissions.NeedsDecision(auth.Publish, subject.View(e.subject), "") {
		return
	}
	if !mqttcopy.AnyOriginal(e.subject, eb.publishCheck.permissions.PublishDenied) {
		e.denied = !decider.HasPermit(e.subject)
		e.decidable = e.denied
	}
}

// mustAsk reports whether a message on a decidable subject needs awaitDecision. A permitted response does not.
func (p *Publisher) mustAsk(e *matchEntry) bool {
	decider := p.source.from.sender.(Decider)
	if !isCommand(e.subject) && decider.ExpectsResponse(e.subject) {
		return false
	}
	state := decider.PublishState(e.subject)
	return state == decision.Undecided || state == decision.Allowed // then e is older than the yes
}

// awaitDecision completes the earlier messages, and has the subject of e decided. It returns More or Closed. Anything
// may change during the wait, so the caller must look the subject up again.
func (p *Publisher) awaitDecision(e *matchEntry) netio.Status {
	name := string(e.subject)
	if p.finishQueued() == netio.Closed {
		return netio.Closed
	}
	open := p.source.from.sender.(Decider).AwaitDecision(name)
	if !open {
		return netio.Closed
	}
	p.source.Invalidate()
	return netio.More
}

// publishWhenDecided is Publish for a message that must wait for an authorizer.
func (p *Publisher) publishWhenDecided(e *matchEntry, m *Message) netio.Status {
	if p.awaitDecision(e) == netio.Closed {
		return netio.Closed
	}
	return p.Publish(m)
}

// Suspend ends the batch before a wait in the middle of a read, and leaves a goroutine that serves other connections.
// The wait does not count as the client's silence. Source.Begin ends it.
func (p *Publisher) Suspend() {
	p.End()
	p.source.from.beginWait()
}

// IsMapped reports whether the account's mappings change a subject, so that a decision would be about another one.
func (p *Publisher) IsMapped(name []byte) bool {
	s := &p.source
	g := s.from.dispatcher.configured.acquire() // the source has none while its batch is suspended
	defer g.Release()
	rules := g.rulesOf(s.from.account).mappings
	return rules != nil && isMapping(s.builder.callMappings(rules, s.from.account.name, name))
}
