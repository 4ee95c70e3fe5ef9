package process

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/transform"
)

// A plugin that passes its health check can still be stuck in a message. It is restarted, and each batch that it held
// is repeated message by message, which shows the cause and saves the others.

const (
	// lateAnswer is how long after its deadline a call must have ended, or else the plugin is stuck.
	lateAnswer = time.Second
	// maxHangs is the number of restarts after which the rest of a batch fails.
	maxHangs = 3
)

var (
	errLate  = fmt.Errorf("the plugin answered too late: %w", context.DeadlineExceeded)
	errStuck = fmt.Errorf("the plugin is stuck in a message: %w", context.DeadlineExceeded)
	// errInterrupted is the error of the other calls that a stuck plugin had.
	errInterrupted = errors.New("the plugin was restarted during the call")
)

// Reasons that publishers are given.
const (
	reasonTimeout = "timeout"
	reasonExited  = "process exited"
)

// Outage returns why the plugin is not running, or nil.
func (t *transformer) Outage() error {
	status := t.currentStatus()
	if status.State == artefact.Restarting || status.State == artefact.Stopped {
		return fmt.Errorf("the plugin is not running: %w", status.Reason)
	}
	return nil
}

// TransformWithin is Transform with a timeout for each call into the plugin. ctx bounds the whole, including restarts.
func (t *transformer) TransformWithin(
	ctx context.Context, timeout time.Duration, batch *transform.Batch, answer *transform.Answer,
) error {
	lost, err := t.askWithin(ctx, timeout, exchangeOf(batch, answer))
	return t.handleFailure(ctx, timeout, batch, answer, lost, err)
}

// handleFailure repeats or fails a batch that a crash or a hang has left without results. err may be nil.
func (t *transformer) handleFailure(
	ctx context.Context, timeout time.Duration, batch *transform.Batch, answer *transform.Answer, lost bool, err error,
) error {
	single := len(batch.Messages) == 1
	if lost && single && !t.effects && !errors.Is(err, errInterrupted) {
		lost, err = t.askWithin(ctx, timeout, exchangeOf(batch, answer))
	}
	stuck := errors.Is(err, errStuck)
	switch {
	case (stuck || errors.Is(err, errInterrupted)) && !t.effects:
		answer.Truncate(0)
		return t.repeatSingly(ctx, timeout, batch, answer)
	case single && stuck:
		failMessage(answer, reasonTimeout)
	case single && lost:
		failMessage(answer, reasonExited)
	}
	return err
}

// askWithin is ask with a timeout, after which it restarts a plugin that is stuck.
func (t *transformer) askWithin(ctx context.Context, timeout time.Duration, e *exchange) (lost bool, err error) {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	current, err := t.session(ctx)
	if err != nil {
		return false, fmt.Errorf("%w: %w", transform.ErrUnavailable, err)
	}
	lost, err = t.askSession(ctx, current, lateAnswer, e)
	switch {
	case err == nil:
	case errors.Is(err, errStuck) && current.reportStuck():
		return false, errStuck
	case current.isStuck():
		return true, errInterrupted
	case !lost && !time.Now().Before(deadline):
		return false, errLate
	}
	return lost, err
}

// repeatSingly transforms a batch one message at a time. Only one batch does so at once, so that an innocent message
// does not wait behind the one that makes the plugin hang again.
func (t *transformer) repeatSingly(
	ctx context.Context, timeout time.Duration, batch *transform.Batch, answer *transform.Answer,
) (fault error) {
	select {
	case t.repeating <- struct{}{}:
		defer func() { <-t.repeating }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	one, hangs := *batch, 0
	began := time.Now()
	var result transform.Answer
	for i := 0; i < len(batch.Messages) && hangs < maxHangs; {
		if time.Since(began) >= timeout { // ctx has no time for a whole batch of slow messages
			answer.SetLimit(answer.Limit(), began)
		}
		if answer.Yield() {
			break
		}
		if _, err := t.session(ctx); err != nil {
			return fmt.Errorf("%w: %w", transform.ErrUnavailable, err)
		}
		one.Messages = batch.Messages[i : i+1]
		result.Reset()
		lost, err := t.askWithin(ctx, timeout, exchangeOf(&one, &result))
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, errInterrupted):
			continue
		case err == nil && result.Answered() == 1:
			answer.Append(&result)
		case errors.Is(err, context.DeadlineExceeded):
			hangs++
			failMessage(answer, reasonTimeout)
		case lost:
			failMessage(answer, reasonExited)
		default:
			answer.Skip()
		}
		if err != nil {
			fault = err
		}
		i++
	}
	return fault
}

// failMessage leaves the next message without a result, because the plugin has hung or exited.
func failMessage(answer *transform.Answer, reason string) {
	answer.Skip()
	answer.Fail(answer.Answered()-1, reason)
	answer.MarkTemporary(answer.Answered() - 1)
}

// reportStuck has the supervisor replace the plugin. It reports whether this is the first report.
func (s *session) reportStuck() (first bool) {
	s.stuckOnce.Do(func() {
		first = true
		close(s.stuck)
	})
	return first
}

func (s *session) isStuck() bool {
	select {
	case <-s.stuck:
		return true
	default:
		return false
	}
}
