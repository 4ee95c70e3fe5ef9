package transforms

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/transform"
)

// compare runs the new version on a batch, and adds the results to the report.
func (s *Shadow) compare(b *shadowBatch) {
	defer s.dequeue(b)
	s.report.Old.Add(b.oldCost)
	var answer transform.Answer
	for from := 0; from < len(b.Messages); {
		if debt := s.budget.Debt(); s.ctx.Err() != nil || debt > 0 && !wait.Sleep(s.ctx, debt) {
			s.skipped.Add(uint64(len(b.Messages) - from))
			return
		}
		pipeline.BeginStep(&answer)
		n, err := s.callCandidate(b, from, &answer)
		for i := range n {
			if b.oldCost.Messages == 0 {
				inquire(b.installed, &b.Batch, &b.Messages[from+i], &b.old)
			}
			s.count(b, from+i, &answer, i, err)
		}
		from += n
	}
}

// callCandidate gets the new version's results for one or more messages, starting at from, and returns their number.
// Calls start small and shrink after a failure, which can be slow, so that Stop does not wait for many failures.
func (s *Shadow) callCandidate(b *shadowBatch, from int, answer *transform.Answer) (n int, err error) {
	selected := func(i int) bool {
		return b.candidate != nil && b.candidate.Concerns(b.Account, b.Connection, b.Messages[i].Subject)
	}
	for n < s.portion && from+n < len(b.Messages) && selected(from+n) {
		n++
	}
	if n == 0 {
		answer.Keep()
		return 1, nil
	}
	part := b.Batch
	part.Messages = b.Messages[from : from+n]
	candidate := stageOf(b.candidate)
	failures := candidate.stats.failures.Load()
	began := time.Now()
	err = callAside(context.Background(), b.candidate, &part, answer)
	n = pipeline.Handled(answer, n)
	part.Messages = part.Messages[:n]
	s.report.New.Add(observe.Cost{Messages: uint64(n), Time: time.Since(began)})
	failOversized(&part, answer, s.owner.broker().MaxPayload())
	s.portion = min(2*s.portion, passage.MostShown)
	if candidate.stats.failures.Load() != failures {
		s.portion = 1
	}
	return n, err
}

// failOversized fails the messages with an output above max_payload, as the broker would.
func failOversized(batch *transform.Batch, answer *transform.Answer, limit int) {
	for i, input := range batch.Messages {
		r := answer.Result(i, 0)
		for n := range r.Messages {
			m := r.Message(n, input)
			if size := len(m.Header) + len(m.Payload); limit >= 0 && size > limit {
				answer.Fail(i, fmt.Sprintf("an output of %d bytes exceeds max_payload", size))
				break
			}
		}
	}
}

// count adds message n of a batch to the report. Its new result is number i of answer, from a call that returned err.
func (s *Shadow) count(b *shadowBatch, n int, answer *transform.Answer, i int, err error) {
	input := b.Messages[n]
	verdict := answer.Result(i, 0).Verdict
	switch {
	case verdict == transform.Unanswered:
		s.report.Failed++
	case verdict == transform.Rejected:
		s.report.Rejected++
	case sameResult(input, &b.old, n, answer, i):
		s.report.Equal++
		return
	default:
		s.report.Different++
	}
	if !s.report.WantsExample(observe.VerdictName(verdict), input.Subject, input.Payload) {
		return
	}
	old := observe.NewResult(&b.old, n, input)
	example := observe.Sample{
		Time: s.owner.now().UTC(), On: b.hook, Account: b.Account,
		Input: observe.NewMessage(input), Result: observe.NewResult(answer, i, input), Old: &old,
	}
	if verdict == transform.Unanswered {
		explainFailure(&example.Result, stageOf(b.candidate), input, err)
	}
	s.owner.markHidden(s.candidate.Name, &example)
	s.report.Examples = append(s.report.Examples, example)
}

// sameResult reports whether result i of a and result j of b make the same of a message, in all alternatives.
func sameResult(input transform.Message, a *transform.Answer, i int, b *transform.Answer, j int) bool {
	if a.Alternatives(i) != b.Alternatives(j) {
		return false
	}
	for alternative := range a.Alternatives(i) {
		x, y := a.Result(i, alternative), b.Result(j, alternative)
		if x.Share != y.Share || !sameOutputs(input, x, y) ||
			!slices.EqualFunc(x.Publications(), y.Publications(), samePublication) {
			return false
		}
	}
	return true
}

func samePublication(x, y transform.Publication) bool {
	return bytes.Equal(x.Subject, y.Subject) && bytes.Equal(x.Header, y.Header) && bytes.Equal(x.Payload, y.Payload) &&
		x.QoS == y.QoS && x.Retain == y.Retain
}

// sameOutputs takes a replacement that equals the input for an unchanged message.
func sameOutputs(input transform.Message, x, y transform.Result) bool {
	keeps := func(r transform.Result) bool {
		return r.Verdict == transform.Unchanged || r.Messages == 1 && sameMessage(r.Message(0, input), input)
	}
	if x.Verdict != y.Verdict {
		return keeps(x) && keeps(y)
	}
	if x.Messages != y.Messages {
		return false
	}
	for n := range x.Messages {
		if !sameMessage(x.Message(n, input), y.Message(n, input)) {
			return false
		}
	}
	return true
}
