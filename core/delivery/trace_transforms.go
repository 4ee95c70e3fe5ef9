package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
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
	event.Name = stage.Name
	event.Hook = stage.Hook.String()
	tr.current.Transformed(event)
}

// traceResult records the result of a publish transform, if a message is being traced.
func (tr *tracer) traceResult(stage *pipeline.Stage, input *Message, r *transform.Result) {
	if tr.current == nil {
		return
	}
	var subject []byte
	if r.Messages == 1 {
		subject = r.Message(0, transform.Message{}).Subject
	}
	event := verdictEvent(r.Verdict, string(r.Reason()), subject)
	event.Input = string(input.Subject)
	event.Same = r.Verdict == transform.Replaced && returnsInput(r, input)
	for _, p := range r.Publications() {
		event.AddPublication(string(p.Subject))
	}
	tr.traceTransform(stage, event)
}

// returnsInput reports whether a result has one message, with the subject and the payload of the input.
func returnsInput(r *transform.Result, input *Message) bool {
	if r.Messages != 1 {
		return false
	}
	var in transform.Message
	input.exportParts(allParts, &in)
	out := r.Message(0, in)
	return bytes.Equal(out.Subject, in.Subject) && bytes.Equal(out.Payload, in.Payload)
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

// traceRun makes a run of egress transforms record their verdicts. Those of other accounts stay hidden.
func (tr *tracer) traceRun(run *pipeline.Run, chain *pipeline.Chain) {
	if tr.onlyTraces() {
		run.OnlyTrace(tr.current.OnlyChanges())
	}
	if tr.current != nil && tr.current.Account == chain.Account {
		run.Trace(func(stage *pipeline.Stage, r transform.Result) {
			event := verdictEvent(r.Verdict, string(r.Reason()), nil)
			event.Publications = len(r.Publications())
			tr.traceTransform(stage, event)
		})
	}
}

// traceIngest names the ingest transforms that select a message. They run later, on the stream's goroutine.
func (tr *tracer) traceIngest(account string, subject []byte) {
	if !tr.batch.stagesActive() || tr.current.Account != account {
		return
	}
	stages := tr.batch.pipeline.At(transform.OnIngest)
	for i := range stages {
		if stages[i].Concerns(account, "", subject) {
			tr.traceTransform(&stages[i], msgtrace.Transform{Verdict: "pending", Same: stages[i].KeepsMessages()})
		}
	}
}
