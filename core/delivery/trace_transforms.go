package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/sdk/transform"
)

// publishTraced passes a message that asks for a trace through its publish transforms alone, so that the trace shows
// them, even if they reject it. It waits for blocking transforms.
func (p *Publisher) publishTraced(e *matchEntry, m *Message) netio.Status {
	s := &p.source
	if p.queue.busy() {
		if p.finishQueued() == netio.Closed {
			return netio.Closed
		}
		return p.publishOrQueue(s.matcher.refreshed(e), m)
	}
	published := p.accept(e, m)
	t, deliver := p.startTrace(m, published)
	if !deliver {
		return netio.More
	}
	status := netio.More
	publish := func() {
		if p.inspect {
			s.from.sender.Received(m, published)
		}
		if needsAuthorization(e, m) && !p.authorize(e, m) {
			return
		}
		p.enqueue(e, m, published)
		if e.rewrite != nil {
			p.queue.rewriteHead(e, e.rewrite.draw(&s.deliverer.random))
		}
		status = p.finishQueued()
	}
	if t == nil {
		publish()
	} else {
		s.tracer.record(t, publish)
	}
	return status
}

func verdictEvent(verdict transform.Verdict, reason string, subject []byte) msgtrace.Transform {
	name := verdict.String()
	if verdict == transform.Unanswered {
		name = "failed"
	}
	return msgtrace.Transform{Verdict: name, Reason: reason, Subject: string(subject)}
}

func (tr *tracer) traceTransform(stage *pipeline.Stage, event msgtrace.Transform) {
	if stage.Name == "" { // it only watches the messages
		return
	}
	tr.current.Transformed(ofStage(stage, event))
}

func ofStage(stage *pipeline.Stage, event msgtrace.Transform) msgtrace.Transform {
	event.Name = stage.Name
	event.Hook = stage.Hook.String()
	return event
}

// traceResult records the result of a publish transform, if a message is being traced.
func (tr *tracer) traceResult(stage *pipeline.Stage, input *Message, r *transform.Result) {
	if tr.current == nil {
		return
	}
	var in transform.Message
	input.exportParts(allParts, &in)
	tr.traceTransform(stage, resultEvent(stage, in, r))
}

// resultEvent describes the result of a publish or ingest transform.
func resultEvent(stage *pipeline.Stage, input transform.Message, r *transform.Result) msgtrace.Transform {
	var subject []byte
	if r.Messages == 1 {
		subject = r.Message(0, transform.Message{}).Subject
	}
	event := verdictEvent(r.Verdict, string(r.Reason()), subject)
	event.Input = string(input.Subject)
	if r.Messages > 1 {
		event.Parts = r.Messages
	}
	switch r.Verdict {
	case transform.Replaced:
		event.Same = returnsInput(r, input)
	case transform.Unanswered:
		event.Same = stage.Failure == transform.Unchanged
	}
	for _, p := range r.Publications() {
		event.AddPublication(string(p.Subject))
	}
	return event
}

// returnsInput reports whether one message of a result has the subject and the payload of the input.
func returnsInput(r *transform.Result, input transform.Message) bool {
	for n := range r.Messages {
		out := r.Message(n, input)
		if bytes.Equal(out.Subject, input.Subject) && bytes.Equal(out.Payload, input.Payload) {
			return true
		}
	}
	return false
}

// traceOutcome is traceResult for a cached result.
func (tr *tracer) traceOutcome(e *matchEntry, o *outcome) {
	if tr.current == nil || o.perMessage {
		return
	}
	var subject []byte
	if o.verdict == transform.Replaced && len(o.entries) == 1 {
		subject = o.entries[0].subject
	}
	event := verdictEvent(o.verdict, o.cause.Reason, subject)
	event.Input = string(e.subject)
	event.Same = o.verdict == transform.Replaced && bytes.Equal(subject, e.subject)
	tr.traceTransform(e.stage, event)
}

// tracing says how transforms run for the current message, which is only traced.
func (tr *tracer) tracing() pipeline.Tracing {
	if tr.space == nil {
		tr.space = new(scratch.Space)
	}
	return pipeline.Tracing{Space: tr.space, OnlyChanges: tr.current.OnlyChanges()}
}

// traceRun makes a run of egress transforms record their verdicts. Those of other accounts stay hidden.
func (tr *tracer) traceRun(run *pipeline.Run, chain *pipeline.Chain) {
	if tr.onlyTraces() {
		run.OnlyTrace(tr.tracing())
	}
	if tr.current != nil && tr.current.Account == chain.Account {
		run.Trace(func(stage *pipeline.Stage, _ transform.Message, r transform.Result) {
			event := verdictEvent(r.Verdict, string(r.Reason()), nil)
			event.Publications = len(r.Publications())
			tr.traceTransform(stage, event)
		})
	}
}
