package delivery

import (
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/subject"
)

// traceKinds are the numbers of the connection kinds in trace events.
var traceKinds = [NumKinds]int{KindRouter: 1, KindGateway: 2, KindLeaf: 4}

func (t *Target) peerEndpoint() msgtrace.Endpoint {
	return msgtrace.Endpoint{Kind: traceKinds[t.kind], ID: t.id, Name: t.peer.Name}
}

// deliverRoutedTraced delivers a routed message that may be traced. The entry server has checked the permissions and
// decided the sampling.
func (s *Source) deliverRoutedTraced(e *matchEntry, m *Message) {
	h := msgtrace.ParseHeaders(m.Header())
	t := msgtrace.New(s.account.name, h, len(m.Payload), s.dispatcher.config.Clock.Now)
	t.Hop, t.Only = h.Get(msgtrace.HopHeader), t.Destination != "" && h.TraceOnly()
	if rule := s.account.Trace(); t.Destination == "" && h.External() && rule != nil {
		t.Destination = rule.Destination
	}
	switch {
	case t.Destination == msgtrace.Disabled:
		s.deliverInPhases(e, m)
	case subject.ValidPublish(t.Destination) && h.Get(msgtrace.OriginHeader) == "":
		s.awaitDeferred(e) // each server reports one event, so the message cannot have two phases
		t.Ingress(s.peer.peerEndpoint(), m.Subject)
		s.record(t, func() { s.deliverTraceable(e, m) })
	case !t.Only:
		s.deliverInPhases(e, m)
	}
}

// traceHop records that m leaves for a peer. It returns the message to send, or nil.
func (s *Source) traceHop(d *destination, m *Message) *Message {
	t, target := s.trace, d.sub.target
	event := msgtrace.Egress{Endpoint: target.peerEndpoint(), Account: d.sub.account.name}
	var next *Message
	switch supported := target.peer.Tracing && target.headers.Load(); {
	case supported:
		event.Hop = t.NextHop()
		next = new(m.withHeader(msgtrace.HopHeader, event.Hop))
	case t.Only:
		event.Error = "Not delivered because remote does not support message tracing"
	default:
		event.Error = "Message delivered but remote does not support message tracing " +
			"so no trace event generated from there"
		next = m
	}
	t.Egress(event)
	return next
}

// traceEvents stands for the export through which other servers' trace events return to the tracing account.
var traceEvents = exchange.Export{Response: exchange.Several}

// traceDestination returns the subject that replaces the trace's destination in an exporting account. If the request
// goes to other servers, their events are forwarded from there.
func (im *importer) traceDestination(exporter *Account, e *matchEntry) string {
	s := im.source
	tracing := s.dispatcher.ActiveAccount(s.trace.Account)
	if tracing == nil || !e.hasPeers {
		return s.dispatcher.newReplySubject(exporter, false)
	}
	r := &responseMapping{
		dispatcher: s.dispatcher, exporter: exporter, requester: tracing, reply: s.trace.Destination,
		export: &traceEvents,
	}
	r.register()
	return r.subject
}
