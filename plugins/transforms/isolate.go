package transforms

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxRetries limits the repeated calls for one failed batch. It is enough to find two failing messages among 256; with
// more, the transformer itself is considered broken.
const maxRetries = 32

// isolation bisects a failed batch to find the messages that make the transformer fail, so that the others get results.
type isolation struct {
	*stage
	ctx     context.Context
	batch   *transform.Batch  // the original batch
	answer  *transform.Answer // the results for the original batch
	part    transform.Batch   // the part being retried
	partial transform.Answer  // the results for that part
	retries int
	err     error // the error of the latest messages that were given up without a retry
}

// isolate gets results for the rest of a batch on which the transformer failed with err, except for the messages that
// cause the failure. A transformer with side effects is not called again.
func (s *stage) isolate(ctx context.Context, batch *transform.Batch, answer *transform.Answer, err error) error {
	answered, n := answer.Answered(), len(batch.Messages)
	if answered == n || answer.Yielded() {
		return nil
	}
	i := isolation{stage: s, ctx: ctx, batch: batch, answer: answer}
	answer.Truncate(answered)
	if blamesNoMessage(err) || ctx.Err() != nil || s.description.Effects && n-answered > 1 {
		i.err = err
		pipeline.FailRest(answer, n, publicCause(err))
	} else {
		i.search(answered, n, err)
	}
	if i.err != nil {
		s.host.log.Error("messages without a result", "error", s.logReason(i.err))
	}
	return i.err
}

// search bisects the messages in [from, to), which are known to fail together with the error why.
func (i *isolation) search(from, to int, why error) {
	if to-from == 1 {
		i.quarantine(i.batch, &i.batch.Messages[from], why)
		pipeline.FailRest(i.answer, to, publicCause(why))
		return
	}
	middle := from + (to-from)/2
	i.retry(from, middle, why)
	i.retry(middle, to, why)
}

// retry calls the transformer for one half of a failing range, and searches the part that still fails.
func (i *isolation) retry(from, to int, why error) {
	if !i.description.Effects && i.answer.Yield() {
		return
	}
	if i.retries == maxRetries || i.ctx.Err() != nil || blamesNoMessage(why) {
		i.err = why
		pipeline.FailRest(i.answer, to, publicCause(why))
		return
	}
	i.retries++
	i.part = *i.batch
	i.part.Messages = i.batch.Messages[from:to]
	i.partial.Reset()
	i.partial.SetLimit(i.answer.Limit(), time.Time{})
	err := i.callAndCheck(i.ctx, &i.part, &i.partial)
	answered := i.partial.Answered()
	i.answer.Append(&i.partial)
	if i.partial.Yielded() {
		i.retry(from+answered, to, why)
	} else if answered < to-from {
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
		s.quarantine(batch, &batch.Messages[i], errorOf(err, i))
		if len(r.Reason()) == 0 {
			pipeline.Fail(answer, i, publicCause(err))
		}
	}
}

// messageErrors is the error of a call in which several messages have failed, each for a cause of its own.
type messageErrors interface {
	error
	ErrorOf(message int) error
}

// errorOf returns the part of a call's error that concerns one message.
func errorOf(err error, message int) error {
	if several, ok := errors.AsType[messageErrors](err); ok {
		return several.ErrorOf(message)
	}
	return err
}
