package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/auth"
)

// mayTrace is a quick check whether m may be traced. startTrace decides.
func (s *Source) mayTrace(m *Message) bool { return m.HeaderSize > 0 && s.mayRequestTrace(m.Header()) }

func (s *Source) mayRequestTrace(block []byte) bool {
	if s.dispatcher.traceHandler.Load() == nil {
		// This server reports nothing, but it must not deliver a message that another server only traces.
		return s.isPeer() && header.Get(block, msgtrace.HopHeader) != nil && msgtrace.MayRequest(block, false)
	}
	return msgtrace.MayRequest(block, s.account.Trace() != nil)
}

// withTrace calls deliver and, if m is traced, records its path and publishes the trace.
func (p *Publisher) withTrace(e *matchEntry, m *Message, published []byte, deliver func()) {
	t, ok := p.startTrace(m, published)
	if t == nil {
		if ok {
			deliver()
		}
		return
	}
	s := &p.source
	if s.account.Mappings().Find(published) != nil || e.firstStage > 0 && !bytes.Equal(e.subject, published) {
		t.Mapped(e.subject)
	}
	s.record(t, deliver)
}

// record calls deliver with t as the current trace, and then publishes t.
func (s *Source) record(t *msgtrace.Trace, deliver func()) {
	s.output.endRun()
	s.trace = t
	deliver()
	s.output.endRun()
	s.trace = nil
	s.output.writeAll() // the trace event follows the message
	s.dispatcher.publishTrace(t)
}

// TraceOversized publishes a trace for a message of size bytes that exceeds the payload limit, if block, the part of
// its header that has arrived, requests one.
func (p *Publisher) TraceOversized(name, block []byte, size int) {
	if !p.source.mayRequestTrace(block) {
		return
	}
	m := Message{Account: p.source.account.name, Subject: name, HeaderSize: len(block), Payload: block}
	if t, _ := p.startTrace(&m, name); t != nil {
		t.RefuseOversized(size)
		p.source.dispatcher.publishTrace(t)
	}
}

// startTrace returns the trace of m, or nil if it is not traced, and whether m is to be delivered. It disables
// tracing in the header of a message that other servers must not trace either.
func (p *Publisher) startTrace(m *Message, published []byte) (t *msgtrace.Trace, deliver bool) {
	s := &p.source
	h := msgtrace.ParseHeaders(m.Header())
	t = msgtrace.New(s.account.name, h, len(m.Payload), s.dispatcher.config.Clock.Now)
	if s.isLeaf() {
		return s.continueTrace(t, h, published)
	}
	switch dest, origin := t.Destination, h.Get(msgtrace.OriginHeader); {
	case dest == msgtrace.Disabled, dest == "" && !h.External():
		return nil, true
	case origin != "":
		s.sender.Errorf("Message tracing disabled because of header %q with value=%q", msgtrace.OriginHeader, origin)
		*m = m.withTraceDisabled()
		return nil, dest == "" || !h.TraceOnly()
	case dest == "":
		rule := s.account.Trace()
		if rule == nil {
			return nil, true
		}
		if !rule.Chosen() {
			*m = m.withTraceDisabled()
			return nil, true
		}
		t.Destination = rule.Destination
	case !subject.ValidPublish(dest):
		s.sender.Errorf("Destination %q is not valid, won't be able to trace events", dest)
		return nil, !h.TraceOnly()
	case !s.role().MayPublish([]byte(dest)) || s.permissions != nil && !s.permissions.CanPublish([]byte(dest)):
		s.sender.DeniedSubject(s.deniedOfTrace(m.Subject, dest))
		return nil, false
	default:
		t.Only = h.TraceOnly()
	}
	t.Ingress(msgtrace.Endpoint{ID: s.own.id, Name: s.sender.Name()}, published)
	return t, true
}

// deniedOfTrace returns the subject to report for a traced message whose destination is denied. If the message itself
// is certain to be denied too, that matters more.
func (s *Source) deniedOfTrace(name []byte, dest string) []byte {
	p := s.permissions
	mayBeAllowed := p == nil || CanPublish(p, name) || p.NeedsDecision(auth.Publish, subject.View(name), "")
	if mayBeAllowed {
		return []byte(dest)
	}
	return name
}

func (m *Message) withTraceDisabled() Message {
	return m.withHeader(msgtrace.DestHeader, msgtrace.Disabled)
}

// untraced calls deliver with tracing suspended.
func (s *Source) untraced(deliver func() bool) bool {
	t := s.trace
	s.trace = nil
	accepted := deliver()
	s.trace = t
	return accepted
}

// offerTraced is offer for a traced message. A broker.Remote, and services that take no part in traces, do not appear
// in them and also receive trace-only messages. Only [Source.Publish] reads storedDenied, and it traces nothing.
func (s *Source) offerTraced(d *destination, m *Message) offerResult {
	t, target := s.trace, d.sub.target
	if target.peer != nil {
		if reason := s.check(d, m); reason != deliverable {
			return skipped(reason)
		}
		return s.send(d, m)
	}
	offerUntraced := func() bool { return s.untraced(func() bool { return s.offer(d, m).accepted }) }
	if target.subscriber == nil && (target.service == nil || !target.service.Traces()) {
		return offerResult{accepted: offerUntraced()}
	}
	subscribed, allowed := d.sub.subject, true
	if d.shadow != nil {
		t.StreamExport(d.sub.account.name, d.name)
		subscribed, allowed = d.shadow.subject, d.shadow.shadowOf.stream.AllowTrace
	}
	if target.service != nil {
		return offerResult{accepted: s.offerServiceTraced(d, m, allowed)}
	}
	if !allowed {
		return offerResult{accepted: t.Only || offerUntraced()}
	}
	reason := s.check(d, m)
	switch {
	case reason == deliverable && target.closed.Load():
		reason = skipClosed
	case reason == deliverable && !t.Only && !s.send(d, m).accepted:
		reason = skipLimit
	}
	t.Egress(msgtrace.Egress{
		ID: target.id, Name: target.subscriber.Name(),
		Account: d.sub.account.name, Subject: subscribed, Queue: d.sub.queue, Error: reason.String(),
	})
	return offerResult{accepted: reason == deliverable}
}

// offerServiceTraced is offerTraced for a stream. allowed says whether the trace may continue into its account.
func (s *Source) offerServiceTraced(d *destination, m *Message, allowed bool) bool {
	if allowed {
		if event := d.sub.target.service.Trace(d.sub.key, d.view(m, new(Message))); event != nil {
			s.trace.Stream(event)
			s.traceIngest(d.sub.account.name, d.view(m, new(Message)).Subject)
		}
	}
	if s.trace.Only {
		return true
	}
	// The stored copy must not start a new trace each time a consumer's client republishes it.
	next := m.withTraceDisabled()
	next.transformed = m.transformed
	return s.untraced(func() bool { return s.offer(d, &next).accepted })
}

// forwardTraced is forward for a traced request. The trace continues only if the export allows it, and the service
// never learns the trace's destination.
func (im *importer) forwardTraced(r *serviceRoute, e *matchEntry, m *Message) bool {
	s, exporter := im.source, r.service.exporter
	s.trace.ServiceImport(exporter.name, m.Subject, e.subject)
	switch allowed := r.service.Export.AllowTrace; {
	case s.trace.Only && !allowed:
		return false
	case s.trace.Only:
		next := *m
		if e.hasPeers {
			next = m.withHeader(msgtrace.DestHeader, im.traceDestination(exporter, e))
		}
		next.Account, next.Subject = exporter.name, e.subject
		next.setReply(nil)
		return s.deliverTraceable(e, &next)
	case allowed:
		next := m.withHeader(msgtrace.DestHeader, im.traceDestination(exporter, e))
		return im.forward(r, e, &next)
	default:
		next := m.withTraceDisabled()
		return s.untraced(func() bool { return im.forward(r, e, &next) })
	}
}

// sendResponseTraced is sendResponse for a traced response, with which the trace ends.
func (im *importer) sendResponseTraced(r *responseMapping, e *matchEntry, m *Message) bool {
	s := im.source
	s.trace.ServiceImport(r.requester.name, e.subject, []byte(r.reply))
	if s.trace.Only {
		return false
	}
	next := m.withTraceDisabled()
	return s.untraced(func() bool { return im.sendResponse(r, &next).accepted })
}
