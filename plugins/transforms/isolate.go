package transforms

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// mostRetries is how often a transformer is asked again at most about what is left of one
// batch. It finds two messages among 256 that make it fail; with more of them, it is the
// transformer that is broken.
const mostRetries = 32

// isolation finds the messages in a batch that make a transformer fail, by asking again in
// halves, so that the others are answered.
type isolation struct {
	*stage
	ctx     context.Context
	batch   *transform.Batch  // as it was shown
	answer  *transform.Answer // to all of it
	part    transform.Batch   // that is asked about
	partial transform.Answer  // to that
	retries int
	lost    error // what the last of the messages that are without an answer failed with
}

// isolate answers what is left of a batch that the transformer failed on, with err, but for
// the messages that make it fail. One whose calls have effects is not asked again.
func (s *stage) isolate(ctx context.Context, batch *transform.Batch, answer *transform.Answer, err error) error {
	answered, n := answer.Answered(), len(batch.Messages)
	if answered == n {
		return nil
	}
	i := isolation{stage: s, ctx: ctx, batch: batch, answer: answer}
	answer.Truncate(answered)
	if blamesNoMessage(err) || ctx.Err() != nil || s.description.Effects && n-answered > 1 {
		i.lost = err
		pipeline.FailRest(answer, n, publicReason(err))
	} else {
		i.search(answered, n, err)
	}
	if i.lost != nil {
		s.seat.log.Error("messages without a result", "error", i.lost)
	}
	return i.lost
}

// search asks about the messages from one on to another. All of them are known to fail
// together, with why.
func (i *isolation) search(from, to int, why error) {
	if to-from == 1 {
		i.ledger.quarantine(i.seat.log, i.seat.Now(), i.batch, &i.batch.Messages[from], why)
		pipeline.FailRest(i.answer, to, publicReason(why))
		return
	}
	middle := from + (to-from)/2
	i.half(from, middle, why)
	i.half(middle, to, why)
}

// half asks about one half of messages that fail together, and searches what fails of it.
func (i *isolation) half(from, to int, why error) {
	if i.retries == mostRetries || i.ctx.Err() != nil || blamesNoMessage(why) {
		i.lost = why
		pipeline.FailRest(i.answer, to, publicReason(why))
		return
	}
	i.retries++
	i.part = *i.batch
	i.part.Messages = i.batch.Messages[from:to]
	i.partial.Reset()
	err := i.ask(i.ctx, &i.part, &i.partial)
	answered := i.partial.Answered()
	i.answer.Append(&i.partial)
	if answered < to-from {
		i.search(from+answered, to, err)
	}
}

// blamesNoMessage reports whether calling the transformer again with fewer messages would be of no use.
func blamesNoMessage(err error) bool {
	return errors.Is(err, transform.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

// quarantineSkipped quarantines the messages that a failed call has left out, and gives each a reason.
func (s *stage) quarantineSkipped(batch *transform.Batch, answer *transform.Answer, err error) {
	for i := range answer.Answered() {
		r := answer.Result(i, 0)
		if r.Verdict != transform.Unanswered {
			continue
		}
		s.ledger.quarantine(s.seat.log, s.seat.Now(), batch, &batch.Messages[i], err)
		if len(r.Reason()) == 0 {
			answer.Fail(i, publicReason(err))
		}
	}
}
