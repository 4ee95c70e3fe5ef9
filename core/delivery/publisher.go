package delivery

import (
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/sdk/transform"
)

var inlineRewrite = fastpath.Enabled("inline-rewrite")

// Publisher is the source of a connection. It applies permissions, subject mappings, publish transforms and message
// tracing, and reports each outcome to its [Sender], in order.
type Publisher struct {
	source  Source
	queue   *ingressQueue // nil in a batch that has needed no publish transform
	acks    bool
	inspect bool // set whenever acks is

	isRetrier bool // see InitRetrier

	timeouts  pipeline.Timeouts // of its publish transforms
	leafInput leafInput         // used only by a leaf node connection
}

// Init prepares the publisher.
func (p *Publisher) Init(d *Dispatcher, c SourceConfig, sender Sender) {
	p.source.Init(d, c)
	s := &p.source
	s.from.sender = sender
	if s.from.isLeaf() {
		p.leafInput = leafInput{from: &s.from, batch: &s.batch, builder: &s.builder, matcher: &s.matcher}
	} else {
		s.from.sendsFor = forClient
	}
}

// Source returns the underlying source. Use the publisher's own End and Close.
func (p *Publisher) Source() *Source { return &p.source }

// SetModes turns the calls of Sender.Accepted and Sender.Received on or off.
func (p *Publisher) SetModes(acks, inspect bool) { p.acks, p.inspect = acks, acks || inspect }

// Publish takes a message with Subject, Reply, HeaderSize, Payload and Tail set. It may change m, but does not keep
// it. If a transform has to be waited for, it returns Parked, and the caller must call Await before anything else.
// It returns Closed if it has waited itself, and the connection has closed meanwhile.
func (p *Publisher) Publish(m *Message) netio.Status {
	if m.HeaderSize > 0 {
		m = p.source.publishCheck.screenHeader(m)
	}
	mt := &p.source.matcher
	e := mt.lookup(m.Subject)
	if e.mapping != nil {
		e = mt.applyMapping(e)
	}
	// The usual message needs no trace, inspection or authorization, and follows none that waits for a transform.
	if !p.inspect && !p.queue.busy() && (!needsAuthorization(e, m) || e.isUsualUseOfRight(m)) &&
		!p.source.tracer.mayTrace(m) {
		if next := e.final(&p.source.batch); next != nil {
			p.accept(next, m)
			if !p.source.deliverer.deliver(next, m) && len(m.Reply) > 0 {
				p.source.from.sender.NoResponders(m.Subject, m.Reply)
			}
			return netio.More
		}
	}
	if e.hasMark && !p.source.from.isLeaf() { // the client has written it
		p.refuseClosed(e)
		return netio.More
	}
	if e.byRight {
		e = p.markedEntry(e, m)
	}
	if e.decidable && p.mustAsk(e) {
		return p.publishWhenDecided(e, m)
	}
	if p.source.feedback.observer != nil {
		p.source.feedback.observer.Mapped(e.subject)
	}
	status := p.publishOrQueue(e, m)
	m.delegated = false // authorize marks a response, and the caller reuses m for its next message
	return status
}

// Drain completes the messages that wait for transforms. Call it before any other operation of the connection and
// before End. It returns More or Parked.
func (p *Publisher) Drain() netio.Status {
	if !p.queue.busy() {
		return netio.More
	}
	return p.queue.drain()
}

// Await blocks after Parked until the queued messages are complete. It returns More or Closed.
func (p *Publisher) Await() netio.Status {
	if p.queue == nil {
		return netio.More
	}
	return p.queue.await()
}

// End ends the batch.
func (p *Publisher) End() {
	p.source.End()
	if p.queue != nil {
		if p.queue.busy() {
			p.source.feedback.reportAbandoned(p.queue.unfinished())
		}
		p.queue.release()
		p.queue = nil
	}
}

// Close ends any batch and releases the caches.
func (p *Publisher) Close() {
	p.End()
	p.source.Close()
}

// FindReplySubscription returns the connection's own plain subscription that matches reply, or nil.
func (p *Publisher) FindReplySubscription(reply []byte) *Subscription {
	if len(reply) == 0 {
		return nil
	}
	s := &p.source
	for _, sub := range s.builder.match(s.from.account, reply).Plain {
		if sub.target == s.from.own {
			return sub
		}
	}
	return nil
}

// accept counts m, gives it the subject of e, and returns the subject that it was published on.
func (p *Publisher) accept(e *matchEntry, m *Message) (published []byte) {
	s := &p.source
	published = m.Subject
	m.Account, m.Subject, m.Connection = s.from.account.name, e.subject, s.from.own.id
	s.count(m)
	return published
}

// publishDirect publishes a message that no publish transform applies to.
func (p *Publisher) publishDirect(e *matchEntry, m *Message) {
	published := p.accept(e, m)
	if p.source.tracer.mayTrace(m) {
		p.withTrace(e, m, published, func() { p.publishChecked(e, m, published) })
	} else {
		p.publishChecked(e, m, published)
	}
}

// publishChecked inspects, authorizes, acknowledges and delivers a message.
func (p *Publisher) publishChecked(e *matchEntry, m *Message, published []byte) {
	s := &p.source
	if p.inspect {
		s.from.sender.Received(m, published)
	}
	if needsAuthorization(e, m) && !p.authorize(e, m) {
		return
	}
	if s.feedback.observer != nil {
		e = p.observe(e, m)
	}
	if e == nil {
		return
	}
	hooked, rejections := e.hooked, s.feedback.rejections
	if p.acks && !hooked {
		s.from.sender.Accepted()
	}
	refusedCommands := s.feedback.refusedCommands
	accepted := s.deliverer.deliverTraceable(e, m)
	if e.denied && s.feedback.refusedCommands != refusedCommands { // allow_responses has let it in
		s.from.sender.DeniedSubject(m.Subject)
	}
	if p.acks && hooked { // an egress hook may still reject the message
		s.deliverer.output.endRun()
		if s.feedback.rejections == rejections {
			s.from.sender.Accepted()
		}
	}
	if !accepted && len(m.Reply) > 0 {
		s.from.sender.NoResponders(m.Subject, m.Reply)
	}
}

// publishOrQueue is the general case of Publish.
func (p *Publisher) publishOrQueue(e *matchEntry, m *Message) netio.Status {
	if e.transformsOriginal {
		return p.publishCopy(e, m)
	}
	if e.stage != nil && p.source.tracer.mayTrace(m) && msgtrace.Requested(m.Header()) {
		return p.publishTraced(e, m)
	}
	unauthorized := needsAuthorization(e, m)
	if p.queue.busy() && (e.stage == nil || e.rewrite != nil || unauthorized) {
		if status := p.queue.drain(); status != netio.More {
			p.queue.postpone(e, m)
			return status
		}
	}
	if e.stage == nil {
		p.publishDirect(e, m)
		return netio.More
	}
	published := p.accept(e, m)
	if p.inspect {
		p.source.from.sender.Received(m, published)
	}
	if unauthorized && !p.authorize(e, m) {
		return netio.More
	}
	if e.rewrite != nil {
		return p.publishRewritten(e, m, published)
	}
	p.enqueue(e, m, published)
	if len(p.queue.items) >= maxQueued {
		return p.queue.queueFull()
	}
	return netio.More
}

// publishRewritten applies a cached rewrite. Usually that yields one message to which no further transform applies.
func (p *Publisher) publishRewritten(e *matchEntry, m *Message, published []byte) netio.Status {
	i := e.rewrite.draw(&p.source.deliverer.random)
	if o := &e.rewrite.outcomes[i]; len(o.entries) == 1 && !o.perMessage && inlineRewrite {
		if next := p.source.matcher.refreshed(o.entries[0]); next.stage == nil {
			m.Subject = next.subject
			result := publishResult{subject: published}
			p.deliverTransformed(next, m, &result)
			p.complete(&result, m)
			return netio.More
		}
	}
	p.enqueue(e, m, published)
	p.queue.rewriteHead(e, i)
	return p.queue.drain()
}

// publishResult collects the fate of the messages that transforms made of one published message.
type publishResult struct {
	subject     []byte // as published
	pending     int    // messages still queued
	outputs     int    // messages added by splitting and publishing
	rejected    bool   // the sender has been told
	retried     bool   // it is rejected, but the observer will publish it again
	delivered   bool   // a message had a receiver
	undelivered bool   // a message had none

	splitBy *pipeline.Stage // the last that has split the message, or nil
	unsplit *unsplitMessage // nil unless it was split, and has expectations
}

// deliverTransformed delivers a message that has passed its publish transforms.
func (p *Publisher) deliverTransformed(e *matchEntry, m *Message, result *publishResult) {
	s := &p.source
	if e.closed {
		p.refuseClosed(e)
		result.rejected = true
		return
	}
	if s.feedback.observer != nil {
		e = p.observe(e, m)
	}
	if e == nil {
		return
	}
	if s.from.isLeaf() && !p.leafInput.reassignShare(e, m, result.subject) {
		return
	}
	rejections, accepted := s.feedback.rejections, false
	switch {
	case s.tracer.current != nil:
		accepted = s.deliverer.deliverTracedOutput(e, m, result.subject)
	case s.tracer.mayTrace(m):
		p.withTrace(e, m, result.subject, func() { accepted = s.deliverer.deliverTraceable(e, m) })
	default:
		accepted = s.deliverer.deliverStored(e, m).accepted
	}
	if accepted {
		result.delivered = true
	} else {
		result.undelivered = true
	}
	if e.hooked && p.acks { // the acknowledgement depends on the egress hooks
		s.deliverer.output.endRun()
		result.rejected = result.rejected || s.feedback.rejections != rejections
	}
}

// complete reports the result once none of its messages is pending. last is the latest of them.
func (p *Publisher) complete(result *publishResult, last *Message) {
	if result.pending > 0 || result.rejected {
		return
	}
	if p.acks {
		p.source.from.sender.Accepted()
	}
	if result.undelivered && !result.delivered && len(last.Reply) > 0 {
		p.source.from.sender.NoResponders(last.Subject, last.Reply)
	}
}

// enqueue appends m to the ingress queue, for the stage of e.
func (p *Publisher) enqueue(e *matchEntry, m *Message, published []byte) {
	if p.queue == nil {
		p.queue = newIngressQueue(p)
	}
	q := p.queue
	q.results = extended(q.results)
	result := &q.results[len(q.results)-1]
	result.subject, result.pending = published, 1
	q.items = extended(q.items)
	it := &q.items[len(q.items)-1]
	it.nextStage, it.stage, it.result, it.verdict = e.nextStage, e.stage, len(q.results)-1, transform.Unanswered
	// Field by field: copying the whole struct would stall on the stores that have just filled it.
	it.Account, it.Connection, it.Subject, it.Reply = m.Account, m.Connection, published, m.Reply
	it.kind = m.kind
	it.delegated = m.delegated
	it.HeaderSize, it.Payload, it.Tail = m.HeaderSize, m.Payload, m.Tail
	if p.source.from.isLeaf() {
		it.StoredSubject, it.queues = m.StoredSubject, m.queues
		it.share, it.replyPrefix = m.share, m.replyPrefix
		it.arrival = m.arrival
		it.repeated = m.repeated
		it.trail = m.trail
	}
	if string(e.subject) != string(published) { // mapped; e may be reused for another subject
		it.Subject = q.arena.Copy(e.subject)
	}
}

// needsAuthorization is a quick check whether a publish may be forbidden by its subject, by a reserved reply, or by
// the subjects that it asks the server to use.
func needsAuthorization(e *matchEntry, m *Message) bool {
	reply := m.Reply
	return e.denied || e.delegation != noDelegation || m.schedules ||
		len(reply) > 0 && (reply[0] == '_' && len(reply) > 1 && reply[1] != 'I' || reply[0] == '$')
}

// authorize decides a publish for which needsAuthorization is true, and reports a violation to the sender. It adds
// the sender's rights to a request that JetStream must check against them.
func (p *Publisher) authorize(e *matchEntry, m *Message) bool {
	s := &p.source
	denied := e.denied
	if denied && p.isRetrier { // a response permission or an authorizer has let it in
		m.MarkDelegated()
		denied = false
	}
	switch delegated := s.publishCheck.deniedDelegation(e, m); {
	case e.closed:
		p.refuseClosed(e)
		return false
	case e.reserved, denied && !e.useResponse(&s.from, m):
		s.tracer.current.Refuse(s.from.sender.DeniedSubject(m.Subject))
	case s.publishCheck.deniesReply(m.Reply), e.byRight && !s.from.isLeaf() && !s.publishCheck.mayDirectTo(m.Reply):
		s.tracer.current.Refuse(s.from.sender.DeniedReply(m.Reply))
	case delegated != nil && s.from.isLeaf(): // a violation would let any of its clients end the connection
		p.leafInput.logDelegation(m.Subject, delegated)
	case delegated != nil:
		s.tracer.current.Refuse(s.from.sender.DeniedSubject(delegated))
	case e.delegation == createsConsumer:
		s.publishCheck.addUserRights(m)
		s.publishCheck.markForwardOfLeaf(m)
		return true
	case e.delegation == takesSnapshot, e.delegation == getsMessage && s.publishCheck.isStoredOn(m.Reply):
		s.publishCheck.addHiddenSubjects(m)
		return true
	default:
		return true
	}
	s.feedback.reportRefusal()
	return false
}
