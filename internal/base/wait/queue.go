package wait

import (
	"context"
	"errors"
	"time"
)

// ErrQueueTimeout is the error of [Take] when the time for queueing is over.
var ErrQueueTimeout = errors.New("too many calls are in progress")

type queueDeadlineKey struct{}

// LimitQueueing returns a context with which [Take] waits for at most half of the time that ctx has left. Without that,
// an overloaded queue serves only callers that are about to time out, and none succeeds. The limit survives
// context.WithoutCancel.
func LimitQueueing(ctx context.Context) context.Context {
	deadline, ok := ctx.Deadline()
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, queueDeadlineKey{}, deadline.Add(-time.Until(deadline)/2))
}

// Take occupies a slot of a semaphore, in the order of arrival. Receiving from slots frees it.
func Take(ctx context.Context, slots chan<- struct{}) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case slots <- struct{}{}:
		return nil
	default:
	}
	var expired <-chan time.Time
	if deadline, ok := ctx.Value(queueDeadlineKey{}).(time.Time); ok {
		expired = time.After(time.Until(deadline))
	}
	select {
	case slots <- struct{}{}:
		return nil
	case <-expired:
		return ErrQueueTimeout
	case <-ctx.Done():
		return ctx.Err()
	}
}
