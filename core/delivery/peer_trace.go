package delivery

import (
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/internal/base/header"
)

// traceKinds are the numbers of the connection kinds in trace events.
var traceKinds = [NumKinds]int{KindRouter: 1, KindGateway: 2, KindLeaf: 4}

func (t *Target) peerEndpoint() msgtrace.Endpoint {
	return msgtrace.Endpoint{Kind: traceKinds[t.kind], ID: t.id, Name: t.peer.Name}
}

// traceHop records that m leaves for a peer. It returns the message to send, or nil.
func (tr *tracer) traceHop(d *destination, m *Message) *Message {
	t, target := tr.current, d.sub.target
	event := msgtrace.Egress{Endpoint: target.peerEndpoint(), Account: d.sub.account.name}
	var next *Message
	switch supported := target.peer.Tracing && target.headers.Load(); {
	case supported:
		event.Hop = t.NextHop()
		next = new(m.withHeader(msgtrace.HopHeader, event.Hop))
		if link := target.leafLink(); link != nil && t.RespondsToInbox() {
			link.Gate.SendingTrace(header.Get(m.Header(), msgtrace.DestHeader))
		}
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
	tracing := im.from.dispatcher.ActiveAccount(im.tracer.current.Account)
	if tracing == nil || !e.hasPeers {
		return im.from.dispatcher.newReplySubject(exporter, false)
	}
	r := &responseMapping{
		dispatcher: im.from.dispatcher, exporter: exporter, requester: tracing, reply: im.tracer.current.Destination,
		export: &traceEvents,
	}
	r.register()
	return r.subject
}
