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
		return p.publishOrQueue(e.refreshed(s), m)
	}
	published := p.accept(e, m)
	t, deliver := p.startTrace(m, published)
	if !deliver {
		return netio.More
	}
	status := netio.More
	publish := func() {
		if p.inspect {
			s.sender.Received(m, published)
		}
		if needsAuthorization(e, m) && !p.authorize(e, m) {
			return
		}
		p.enqueue(e, m, published)
		if e.rewrite != nil {
			p.queue.rewriteHead(e, e.rewrite.draw(s))
		}
		status = p.finishQueued()
	}
	if t == nil {
		publish()
	} else {
		s.record(t, publish)
	}
	return status
}

// deliverTracedOutput delivers an output of the message that publishTraced is tracing.
func (s *Source) deliverTracedOutput(e *matchEntry, m *Message, published []byte) bool {
	if !s.trace.HasMapping() && (s.account.Mappings().Find(published) != nil || !bytes.Equal(e.subject, published)) {
		s.trace.Mapped(e.subject)
	}
	if s.trace.Only {
		// A transform may have removed these headers, without which other servers would deliver the message.
		addressed := m.withHeader(msgtrace.DestHeader, s.trace.Destination)
		only := addressed.withHeader(msgtrace.OnlyHeader, "true")
		return s.deliverTraceable(e, &only)
	}
	if msgtrace.Requested(m.Header()) {
		return s.deliverTraceable(e, m)
	}
	// A transform has removed the header, so the message continues as an ordinary one.
	return s.untraced(func() bool {
		defer s.output.endRun()
		return s.deliverStored(e, m).accepted
	})
}

// traceStage records a stage's verdict. subject is the new subject, or nil.
func (s *Source) traceStage(stage *pipeline.Stage, verdict transform.Verdict, reason string, subject []byte) {
	s.traceTransform(stage, verdictEvent(verdict, reason, subject))
}

func verdictEvent(verdict transform.Verdict, reason string, subject []byte) msgtrace.Transform {
	name := verdict.String()
	if verdict == transform.Unanswered {
		name = "failed"
	}
	return msgtrace.Transform{Verdict: name, Reason: reason, Subject: string(subject)}
}

func (s *Source) traceTransform(stage *pipeline.Stage, event msgtrace.Transform) {
	if stage.Name == "" { // it only watches the messages
		return
	}
	event.Name = stage.Name
	event.Hook = stage.Hook.String()
	s.trace.Transformed(event)
}

// traceResult records the result of a publish transform, if a message is being traced.
func (s *Source) traceResult(stage *pipeline.Stage, r *transform.Result) {
	if s.trace == nil {
		return
	}
	var subject []byte
	if r.Messages == 1 {
		subject = r.Message(0, transform.Message{}).Subject
	}
	event := verdictEvent(r.Verdict, string(r.Reason()), subject)
	for _, p := range r.Publications() {
		event.AddPublication(string(p.Subject))
	}
	s.traceTransform(stage, event)
}

// traceOutcome is traceResult for a cached result.
func (s *Source) traceOutcome(stage *pipeline.Stage, o *outcome) {
	if s.trace == nil || o.perMessage {
		return
	}
	var subject []byte
	if o.verdict == transform.Replaced && len(o.entries) == 1 {
		subject = o.entries[0].subject
	}
	s.traceStage(stage, o.verdict, o.cause.Reason, subject)
}

// traceRun makes a run of egress transforms record their verdicts. Those of other accounts stay hidden.
func (s *Source) traceRun(run *pipeline.Run, chain *pipeline.Chain) {
	if s.onlyTraces() {
		run.WithholdPublications()
	}
	if s.trace != nil && s.trace.Account == chain.Account {
		run.Trace(func(stage *pipeline.Stage, r transform.Result) {
			event := verdictEvent(r.Verdict, string(r.Reason()), nil)
			event.Publications = len(r.Publications())
			s.traceTransform(stage, event)
		})
	}
}

// traceIngest names the ingest transforms that select a message. They run later, on the stream's goroutine.
func (s *Source) traceIngest(account string, subject []byte) {
	if !s.stagesActive() || s.trace.Account != account {
		return
	}
	stages := s.pipeline.At(transform.OnIngest)
	for i := range stages {
		if stages[i].Concerns(account, "", subject) {
			s.traceTransform(&stages[i], msgtrace.Transform{Verdict: "pending"})
		}
	}
}
