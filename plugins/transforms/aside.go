package transforms

import (
	"bytes"
	"context"
	"slices"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/transform"
)

// callAside gets a stage's results for messages that are not on their way to a receiver. Every message gets one, which
// may be a failure, unless the answer has a limit. A tenant is charged, but the call does not wait for its budget.
func callAside(ctx context.Context, s *passage.Stage, batch *transform.Batch, answer *transform.Answer) error {
	defer func() { pipeline.FailRest(answer, pipeline.Handled(answer, len(batch.Messages)), pipeline.Unanswered) }()
	inner := stageOf(s)
	held := inner.TryHold()
	if !held {
		return transform.ErrUnavailable
	}
	defer inner.Release()
	if s.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.Timeout)
		defer cancel()
	}
	var narrowed transform.Batch
	narrow(&narrowed, batch, s.Reads)
	return inner.evaluateCharged(ctx, &narrowed, answer, 0)
}

// uncounted returns a copy of a stage whose calls do not appear in the transform's statistics.
func uncounted(s passage.Stage) *passage.Stage {
	inner := *stageOf(&s)
	inner.stats = new(stats)
	s.Transformer = &inner
	return &s
}

// inquire appends to answer the result for a message that a probe saw in front of s, which may be nil. A transform
// whose results depend only on the subject has neither state nor effects, so it can be asked again.
func inquire(s *passage.Stage, b *transform.Batch, m *transform.Message, answer *transform.Answer) {
	if s == nil || !s.Concerns(b.Account, b.Connection, m.Subject) {
		answer.Keep()
		return
	}
	question := *b
	question.Messages = []transform.Message{{Subject: m.Subject}}
	var result transform.Answer
	_ = callAside(context.Background(), s, &question, &result) // the result shows a failure
	answer.Append(&result)
}

// explainFailure replaces the reason that a publisher would get with the error for which s quarantined the message,
// or else with err, which may be nil.
func explainFailure(result *observe.Result, s *stage, m transform.Message, err error) {
	if err != nil {
		result.Explain(err.Error())
	}
	s.stats.mu.Lock()
	defer s.stats.mu.Unlock()
	for _, q := range slices.Backward(s.stats.kept) {
		if wasPartOf([]byte(q.Subject), m.Subject) && wasPartOf(q.Header, m.Header) && wasPartOf(q.Payload, m.Payload) {
			result.Explain(q.Reason)
			return
		}
	}
}

// wasPartOf compares a part of a quarantined message, which is empty if the transform does not read it.
func wasPartOf(kept, part []byte) bool { return len(kept) == 0 || bytes.Equal(kept, part) }
