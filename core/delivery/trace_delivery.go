package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
)

// This file has the variants of a delivery for a traced message.

// offerTraced is offer for a traced message. Services that take no part in traces do not appear in them, and also
// receive trace-only messages. Only [Source.Publish] reads storedDenied, and it traces nothing.
func (dl *deliverer) offerTraced(d *destination, m *Message) offerResult {
	t, target := dl.tracer.current, d.sub.target
	if m.kind.IsStored() && dl.readerCheck.check(d, m) == skipStoredDenied {
		return dl.withholdDenied(d, m)
	}
	if target.peer != nil {
		if reason := dl.readerCheck.check(d, m); reason != deliverable {
			return skipped(reason)
		}
		return dl.send(d, m)
	}
	offerUntraced := func() bool { return dl.tracer.untraced(func() bool { return dl.offer(d, m).accepted }) }
	if target.subscriber == nil && (target.service == nil || !target.service.Traces()) {
		return offerResult{accepted: offerUntraced()}
	}
	subscribed, allowed := d.sub.subject, true
	if d.shadow != nil {
		t.StreamExport(d.sub.account.name, d.name)
		subscribed, allowed = d.shadow.subject, d.shadow.shadowOf.stream.AllowTrace
	}
	if target.service != nil {
		return offerResult{accepted: dl.offerServiceTraced(d, m, allowed)}
	}
	if !allowed {
		return offerResult{accepted: t.Only || offerUntraced()}
	}
	reason := dl.readerCheck.check(d, m)
	switch {
	case reason == deliverable && target.closed.Load():
		reason = skipClosed
	case reason == deliverable && !t.Only && !dl.send(d, m).accepted:
		reason = skipLimit
	}
	t.Egress(msgtrace.Egress{
		ID: target.id, Name: target.subscriber.Name(),
		Account: d.sub.account.name, Subject: subscribed, Queue: d.sub.queue, Error: reason.String(),
	})
	return offerResult{accepted: reason == deliverable}
}

// offerServiceTraced is offerTraced for a stream. allowed says whether the trace may continue into its account.
func (dl *deliverer) offerServiceTraced(d *destination, m *Message, allowed bool) bool {
	isHidden := dl.tracer.current.OnlyChanges() && d.sub.account.name != dl.tracer.current.Account
	if allowed && !isHidden {
		if event := d.sub.target.service.Trace(d.sub.key, d.view(m, new(Message))); event != nil {
			dl.tracer.current.Stream(event)
			dl.tracer.traceIngest(d.sub.account, d.view(m, new(Message)))
		}
	}
	if dl.tracer.current.Only {
		return true
	}
	// The stored copy must not start a new trace each time a consumer's client republishes it.
	next := m.withTraceDisabled()
	next.transformed = m.transformed
	return dl.tracer.untraced(func() bool { return dl.offer(d, &next).accepted })
}

// deliverTracedOutput delivers an output of the message that publishTraced is tracing.
func (dl *deliverer) deliverTracedOutput(e *matchEntry, m *Message, published []byte) bool {
	t := dl.tracer.current
	if !t.HasMapping() && (dl.from.account.Mappings().Find(published) != nil || !bytes.Equal(e.subject, published)) {
		t.Mapped(e.subject)
	}
	if t.Only {
		return dl.deliverTraceable(e, m.onlyTracedTo(t.Destination, t))
	}
	if msgtrace.Requested(m.Header()) {
		return dl.deliverTraceable(e, m)
	}
	// A transform has removed the header, so the message continues as an ordinary one.
	return dl.tracer.untraced(func() bool {
		defer dl.output.endRun()
		return dl.deliverStored(e, m).accepted
	})
}

// onlyTracedTo returns a transform's output with the headers of a message that is only traced. The transform may have
// removed them, and other servers would then deliver the message.
func (m *Message) onlyTracedTo(destination string, t *msgtrace.Trace) *Message {
	addressed := m.withHeader(msgtrace.DestHeader, destination)
	if t.OnlyChanges() {
		addressed = addressed.withHeader(msgtrace.ChangesHeader, "true")
	}
	return new(addressed.withHeader(msgtrace.OnlyHeader, "true"))
}

// forwardTraced is forward for a traced request. The trace continues only if the export allows it, and the service
// never learns the trace's destination.
func (im *importer) forwardTraced(r *serviceRoute, e *matchEntry, m *Message) bool {
	exporter := r.service.exporter
	im.tracer.current.ServiceImport(exporter.name, m.Subject, e.subject)
	switch allowed := r.service.Export.AllowTrace; {
	case im.tracer.current.Only && !allowed, im.tracer.current.OnlyChanges():
		return false
	case im.tracer.current.Only:
		next := *m
		if e.hasPeers {
			next = m.withHeader(msgtrace.DestHeader, im.traceDestination(exporter, e))
		}
		next.Account, next.Subject = exporter.name, e.subject
		next.setReply(nil)
		return im.deliverer.deliverTraceable(e, &next)
	case allowed:
		next := m.withHeader(msgtrace.DestHeader, im.traceDestination(exporter, e))
		return im.forward(r, e, &next)
	default:
		next := m.withTraceDisabled()
		return im.tracer.untraced(func() bool { return im.forward(r, e, &next) })
	}
}

// sendResponseTraced is sendResponse for a traced response, with which the trace ends.
func (im *importer) sendResponseTraced(r *responseMapping, e *matchEntry, m *Message) bool {
	im.tracer.current.ServiceImport(r.requester.name, e.subject, []byte(r.reply))
	if im.tracer.current.Only {
		return false
	}
	next := m.withTraceDisabled()
	return im.tracer.untraced(func() bool { return im.sendResponse(r, &next).accepted })
}
