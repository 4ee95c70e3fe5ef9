package transforms

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// The server chooses the batches, so a transform's timeout must hold for each message. A batch therefore reaches a
// driver with a timeout in portions, each of which has the whole timeout:
//
//   - A driver with effects may not see a message twice, so a portion that has timed out cannot be repeated. With the
//     grant ask, each portion is one message. Without it, the size starts at one message, and adapts so that a portion
//     takes two thirds of the timeout. A driver that asks Answer.Yield leaves the rest of a portion after stepTime.
//   - A driver without effects gets whole batches. The messages of a batch that times out are repeated one at a time,
//     and the size of later portions adapts in the same way.
//
// After stepTime the stage yields, so that the results so far are delivered. A sender that others wait for gets one
// timeout for its whole batch; see pipeline.WaitPolicy.

// maxTimeouts is the number of timeouts in a row from which on the driver is taken to hang, and not a message. Each
// timeout then fails the rest of its batch.
const maxTimeouts = 3

// batchTimeout bounds one call of a stage, with all its portions, repeated calls and restarts of a plugin.
func batchTimeout(timeout time.Duration) time.Duration { return 5*timeout + 30*time.Second }

// maxGrowth is the factor by which a portion can exceed the previous one. A few messages say little about the others.
const maxGrowth = 4

// portionLimit is the largest number of messages for one call of a driver. It is 0, for no limit, until a timeout.
type portionLimit struct {
	messages atomic.Int64
	isSlow   atomic.Bool // at the pace of the last call, a full batch would not fit into the timeout
}

// of returns how many of n messages go into the next call.
func (p *portionLimit) of(n int) int {
	if limit := int(p.messages.Load()); limit > 0 {
		return min(n, limit)
	}
	return n
}

// startSmall makes the first portion a single message.
func (p *portionLimit) startSmall() { p.messages.CompareAndSwap(0, 1) }

// record adapts the limit to a call with n messages.
func (p *portionLimit) record(n int, took, timeout time.Duration) {
	limit, messages := p.messages.Load(), int64(n)
	fitting := int64(float64(n) * float64(timeout) * 2 / 3 / float64(max(took, 1)))
	p.isSlow.Store(fitting < pipeline.MaxBatch)
	switch {
	case took >= timeout && n > 1:
		p.messages.Store(1)
	case limit == 0:
	case messages == limit || fitting < messages:
		p.messages.Store(min(max(fitting, 1), maxGrowth*messages, pipeline.MaxBatch))
	}
}

// takesSingleMessages reports whether the driver has effects, and pays a round trip for each message anyway.
func (s *stage) takesSingleMessages() bool {
	return s.description.Effects && s.Grants != nil && len(s.Grants.Ask) > 0
}

// IsSlow reports whether a full batch may take longer than one timeout.
func (s *stage) IsSlow() bool {
	return s.timeout > 0 && (s.takesSingleMessages() || s.portion.isSlow.Load())
}

// IsSlow forwards to the transform's stage.
func (r *recorder) IsSlow() bool { return stageOf(&r.inner).IsSlow() }

// evaluateInPortions is evaluate for a driver with a timeout.
func (s *stage) evaluateInPortions(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	var fault error
	timeouts, began := pipeline.TimeoutsOf(ctx), time.Now()
	var scratch *transform.Answer
	alone := s.takesSingleMessages()
	if s.description.Effects {
		s.portion.startSmall()
	}
	for n := len(batch.Messages); answer.Answered() < n && !answer.Yielded(); {
		part := *batch
		part.Messages = batch.Messages[answer.Answered():]
		part.Messages = part.Messages[:s.portion.of(len(part.Messages))]
		if alone {
			part.Messages = part.Messages[:1]
		}
		results := answer // the usual batch is one portion, whose results need no copy
		if answer.Answered() > 0 {
			scratch = emptyAnswer(scratch, answer.Limit())
			results = scratch
		}
		if s.budget != nil {
			results.SetLimit(answer.Limit(), began.Add(stepTime))
		}
		timedOut, err := s.evaluatePortion(ctx, &part, results)
		if err != nil {
			fault = err
		}
		if results != answer {
			answer.Append(results)
		}
		switch {
		case ctx.Err() != nil, errors.Is(err, transform.ErrUnavailable):
			failRemaining(answer, n, errors.Join(err, ctx.Err()))
		case !timedOut:
			timeouts.Reset(s.Name)
		default:
			alone = true
			inARow := timeouts.Add(s.Name)
			if inARow >= maxTimeouts {
				failRemaining(answer, n, context.DeadlineExceeded)
			}
		}
		isFull := answer.Limit() > 0 && answer.Size() >= answer.Limit()
		if answer.Answered() < n && (results.Yielded() || isFull || time.Since(began) >= stepTime) {
			yield(answer)
		}
	}
	return fault
}

// evaluatePortion calls the driver once, and isolates a failure. If several messages time out together, they get no
// results.
func (s *stage) evaluatePortion(
	ctx context.Context, part *transform.Batch, answer *transform.Answer,
) (timedOut bool, err error) {
	sampled, began := s.beginCall(), time.Now()
	err = s.callAndCheck(ctx, part, answer)
	took := time.Since(began)
	switch {
	case errors.Is(err, transform.ErrUnavailable): // says nothing about the driver's speed
	case answer.Yielded():
		s.portion.record(answer.Answered(), took, s.timeout)
	default:
		s.portion.record(len(part.Messages), took, s.timeout)
	}
	// A driver may have turned the timeout into a result. A runtime that restarts its plugin takes long without one.
	_, restarts := s.transformer.(restartable)
	timedOut = isTimeout(err) || took >= s.timeout && !restarts
	if s.needsSmallerPortions(part, answer, err) {
		return true, nil
	}
	return timedOut, s.finishCall(ctx, part, answer, sampled, err)
}

// needsSmallerPortions reports whether a call has timed out for several messages, which may each pass alone. If so, it
// prepares the answer for further results.
func (s *stage) needsSmallerPortions(part *transform.Batch, answer *transform.Answer, err error) bool {
	if !isTimeout(err) || len(part.Messages) == 1 || answer.Answered() > 0 || s.description.Effects {
		return false
	}
	s.host.log.Warn("Several messages have timed out together, and are repeated one at a time",
		"messages", len(part.Messages))
	answer.Truncate(0)
	return true
}

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, transform.ErrUnavailable)
}

// failRemaining fails the messages without a result, unless they are left to the next call.
func failRemaining(answer *transform.Answer, n int, err error) {
	if !answer.Yielded() {
		pipeline.FailRest(answer, n, publicCause(err))
	}
}

// yield leaves the remaining messages to the next call. It does nothing without a result, or for a caller that needs
// all results at once.
func yield(answer *transform.Answer) {
	if answer.Answered() > 0 {
		answer.SetLimit(answer.Limit(), time.Unix(0, 0))
		answer.Yield()
	}
}

// emptyAnswer returns an answer with a limit in bytes. It reuses the given one unless that is nil.
func emptyAnswer(reused *transform.Answer, limit int) *transform.Answer {
	if reused == nil {
		reused = new(transform.Answer)
	}
	reused.Reset()
	reused.SetLimit(limit, time.Time{})
	return reused
}

// detachedCall is the memory of a call that may outlive its timeout. It is reused only if the call has not.
type detachedCall struct {
	batch  transform.Batch
	memory []byte // backs the messages
	answer transform.Answer
}

var detachedCalls = sync.Pool{New: func() any { return new(detachedCall) }}

// callWithTimeout is callDriver, and returns at the timeout even if the driver does not.
func (s *stage) callWithTimeout(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if s.budget != nil { // its turn cannot be left to another goroutine
		err := s.callDriver(ctx, batch, answer)
		if err != nil && ctx.Err() != nil && len(batch.Messages) > 1 {
			emptyAnswer(answer, answer.Limit())
			return ctx.Err()
		}
		return err
	}
	held := s.TryHold()
	if !held {
		return transform.ErrUnavailable
	}
	c := detachedCalls.Get().(*detachedCall)
	c.memory = copyBatch(&c.batch, batch, c.memory)
	results := emptyAnswer(&c.answer, answer.Limit())
	if s.description.Effects && !pipeline.SharesTimeout(ctx) {
		// Its portion cannot be repeated, so it may end the call if it has become slower.
		results.SetLimit(answer.Limit(), time.Now().Add(stepTime))
	}
	done := make(chan error, 1)
	go func() {
		defer s.Release()
		done <- s.callDriver(ctx, &c.batch, results)
	}()
	select {
	case err := <-done:
		if ctx.Err() == nil { // otherwise the results may be those of interrupted requests
			*answer, *results = *results, *answer
			pipeline.Recycle(results)
			detachedCalls.Put(c)
			return err
		}
	case <-ctx.Done():
	}
	return ctx.Err()
}
