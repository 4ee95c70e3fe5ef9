package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

// errNoResult is the error of a driver whose goroutine exited without returning.
var errNoResult = errors.New("exited without a result")

// result is a driver's validated verdict on an attempt, or its error.
type result struct {
	verdict auth.Verdict
	err     error
	reads   *hostservice.Reads // the keys that the driver has looked up, or nil
	lookups *hostservice.Call  // the record of those look-ups, or nil
	cached  bool
}

// call is one call of a driver's Authenticate or Authorize.
type call struct {
	done chan struct{} // closed when the result is set
	result
}

// startCall starts a call of Authenticate.
func (g *generation) startCall(ctx context.Context, attempt *auth.Attempt, onResult func(result)) *call {
	authenticate := func(ctx context.Context) (auth.Verdict, error) {
		return g.authenticator.Authenticate(ctx, attempt)
	}
	return g.start(func() result {
		res := askWithCurrentKeys(ctx, func() result { return g.callTracked(ctx, authenticate) })
		res.lookups = nil // the result may be cached for long
		if res.err != nil {
			res.verdict = auth.Verdict{Account: res.verdict.Account}
			return res
		}
		res.verdict, res.err = g.checkVerdict(res.verdict)
		if res.err != nil {
			res.err = outage.InvalidVerdict(res.err)
		}
		return res
	}, onResult)
}

// driverCall calls one method of a driver.
type driverCall func(context.Context) (auth.Verdict, error)

// start calls the driver in a new goroutine, and keeps it open until it returns. onResult gets the result before any
// waiter does.
func (g *generation) start(run func() result, onResult func(result)) *call {
	c := &call{done: make(chan struct{})}
	g.Hold()
	go func() {
		defer g.Release()
		res := result{err: errNoResult}
		defer func() {
			if r := recover(); r != nil {
				panics.Count()
				res = result{err: tenure.Caught(r)}
			}
			onResult(res)
			c.result = res
			close(c.done)
		}()
		res = run()
	}()
	return c
}

// wait returns the result, or an error if ctx ends first.
func (c *call) wait(ctx context.Context) result {
	select {
	case <-c.done:
		return c.result
	case <-ctx.Done():
		return c.timedOut(ctx)
	}
}

// timeoutGrace is how long a driver that has timed out may still take to report the attempt's account.
const timeoutGrace = 100 * time.Millisecond

// timedOut returns a timeout error, with the account from the driver's verdict if that arrives within timeoutGrace.
// It also keeps the mark of a driver that was still connecting.
func (c *call) timedOut(ctx context.Context) result {
	res := result{err: fmt.Errorf("timed out: %w", context.Cause(ctx))}
	select {
	case <-c.done:
		res.verdict.Account = c.verdict.Account
		if outage.IsUnreachable(c.err) {
			res.err = outage.Unreachable(fmt.Errorf("%w, without a connection to the backend", res.err))
		}
	case <-time.After(timeoutGrace):
	}
	return res
}
