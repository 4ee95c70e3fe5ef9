package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/sdk/transform"
)

// ingestTrial is a run of ingest transforms that the current trace still needs.
type ingestTrial struct {
	account *runner.Account
	trial   runner.Trial
	at      int // where its events belong in the trace
}

// traceIngest records the ingest transforms that select a message. A trace of changes runs them. Other traces only name
// them, since they run later, on the stream's goroutine.
func (tr *tracer) traceIngest(a *Account, m *Message) {
	t := tr.current
	if !tr.batch.stagesActive() || t.Account != a.name {
		return
	}
	stages := slices.DeleteFunc(slices.Clone(tr.batch.pipeline.At(transform.OnIngest)), func(s pipeline.Stage) bool {
		return !s.Concerns(a.name, "", m.Subject)
	})
	if len(stages) > 0 && t.OnlyChanges() && tr.from.dispatcher.transforms.ReserveTrial(&a.transforms) {
		message := transform.Message{
			Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply),
			Header: bytes.Clone(m.Header()), Payload: bytes.Clone(m.Body()),
		}
		trial := runner.Trial{Message: message, Connection: m.Connection, Tracing: tr.tracing()}
		tr.trials = append(tr.trials, ingestTrial{&a.transforms, trial, t.Len()})
		return
	}
	for i := range stages {
		event := msgtrace.Transform{Verdict: "pending", Input: string(m.Subject), Same: stages[i].KeepsMessages()}
		tr.traceTransform(&stages[i], event)
	}
}

// publishAfterTrials completes a trace, and publishes it. It needs a goroutine of its own: the message may have come
// over a route, which a transform that waits must not hold up.
func (d *Dispatcher) publishAfterTrials(t *msgtrace.Trace, trials []ingestTrial) {
	inserted := 0
	for _, it := range trials {
		it.trial.Record = func(stage *pipeline.Stage, input transform.Message, r transform.Result) {
			if stage.Name == "" { // it only watches the messages
				return
			}
			t.InsertTransformed(it.at+inserted, ofStage(stage, resultEvent(stage, input, &r)))
			inserted++
		}
		d.transforms.TryIngest(it.account, it.trial)
	}
	d.publishTrace(t)
}
