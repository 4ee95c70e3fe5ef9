package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/scratch"
)

// tracer records the way of a traced message.
type tracer struct {
	from   *profile
	batch  *sourceBatch
	output *output

	current *msgtrace.Trace // of the message being delivered, or nil
	space   *scratch.Space  // of current; nil until a transform needs it
	trials  []ingestTrial   // of current
}

// mayTrace is a quick check whether m may be traced. startTrace decides.
func (tr *tracer) mayTrace(m *Message) bool {
	return m.HeaderSize > 0 && tr.mayRequestTrace(m.Header())
}

func (tr *tracer) mayRequestTrace(block []byte) bool {
	switch {
	case tr.from.dispatcher.traceHandler.Load() != nil:
		return msgtrace.MayRequest(block, tr.from.account.Trace() != nil)
	case !msgtrace.MayRequest(block, false):
		return false
	case tr.from.isPeer(): // this server must not deliver a message that another one only traces
		return header.Get(block, msgtrace.HopHeader) != nil
	}
	return tr.isPermitted(msgtrace.ParseHeaders(block))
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
	if s.from.account.Mappings().Find(published) != nil || e.firstStage > 0 && !bytes.Equal(e.subject, published) {
		t.Mapped(e.subject)
	}
	s.tracer.record(t, deliver)
}

// record calls deliver with t as the current trace, and then publishes t.
func (tr *tracer) record(t *msgtrace.Trace, deliver func()) {
	tr.output.endRun()
	tr.current = t
	deliver()
	tr.output.endRun()
	tr.current = nil
	tr.space = nil
	tr.output.writeAll() // the trace event follows the message
	if len(tr.trials) == 0 {
		tr.from.dispatcher.publishTrace(t)
		return
	}
	go tr.from.dispatcher.publishAfterTrials(t, tr.trials)
	tr.trials = nil
}

// TraceOversized publishes a trace for a message of size bytes that exceeds the payload limit, if block, the part of
// its header that has arrived, requests one.
func (p *Publisher) TraceOversized(name, block []byte, size int) {
	if !p.source.tracer.mayRequestTrace(block) {
		return
	}
	m := Message{Account: p.source.from.account.name, Subject: name, HeaderSize: len(block), Payload: block}
	if t, _ := p.startTrace(&m, name); t != nil {
		t.RefuseOversized(size)
		p.source.from.dispatcher.publishTrace(t)
	}
}

// startTrace returns the trace of m, or nil if it is not traced, and whether m is to be delivered. It disables
// tracing in the header of a message that other servers must not trace either.
func (p *Publisher) startTrace(m *Message, published []byte) (t *msgtrace.Trace, deliver bool) {
	s := &p.source
	h := msgtrace.ParseHeaders(m.Header())
	t = msgtrace.New(s.from.account.name, h, len(m.Payload), s.from.dispatcher.config.Clock.Now)
	if s.from.isLeaf() {
		return s.tracer.continueTrace(t, h, published)
	}
	switch dest, origin := t.Destination, h.Get(msgtrace.OriginHeader); {
	case dest == msgtrace.Disabled, dest == "" && !h.External():
		return nil, true
	case origin != "":
		s.from.sender.Errorf("Message tracing disabled because of header %q with value=%q",
			msgtrace.OriginHeader, origin)
		*m = m.withTraceDisabled()
		return nil, dest == "" || !h.TraceOnly()
	case dest == "":
		rule := s.from.account.Trace()
		if rule == nil {
			return nil, true
		}
		if !rule.Chosen() {
			*m = m.withTraceDisabled()
			return nil, true
		}
		t.Destination = rule.Destination
	case !subject.ValidPublish(dest):
		s.from.sender.Errorf("Destination %q is not valid, won't be able to trace events", dest)
		return nil, !h.TraceOnly()
	case !s.publishCheck.mayTraceTo([]byte(dest)) && !s.tracer.isPermitted(h):
		s.from.sender.DeniedSubject(s.publishCheck.deniedOfTrace(m.Subject, dest))
		return nil, false
	default:
		t.Only = h.TraceOnly()
	}
	t.Ingress(msgtrace.Endpoint{ID: s.from.own.id, Name: s.from.sender.Name()}, published)
	return t, true
}

func (m *Message) withTraceDisabled() Message {
	return m.withHeader(msgtrace.DestHeader, msgtrace.Disabled)
}

// untraced calls deliver with tracing suspended.
func (tr *tracer) untraced(deliver func() bool) bool {
	t := tr.current
	tr.current = nil
	accepted := deliver()
	tr.current = t
	return accepted
}

// onlyTraces reports whether the current message is traced without being delivered.
func (tr *tracer) onlyTraces() bool { return tr.current != nil && tr.current.Only }

// continueTrace is startTrace for a message from a leaf node, where the entry server has decided the sampling.
func (tr *tracer) continueTrace(t *msgtrace.Trace, h msgtrace.Headers, published []byte) (*msgtrace.Trace, bool) {
	t.Hop, t.Only = h.Get(msgtrace.HopHeader), t.Destination != "" && h.TraceOnly()
	if rule := tr.from.account.Trace(); t.Destination == "" && h.External() && rule != nil {
		t.Destination = rule.Destination
	} else if t.Destination == msgtrace.Disabled {
		return nil, true
	} else if !subject.ValidPublish(t.Destination) || !tr.leafMayTrace(t, published) {
		return nil, !t.Only
	}
	t.Ingress(tr.from.peer.peerEndpoint(), published)
	return t, true
}
