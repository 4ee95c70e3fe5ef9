package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/sdk/auth"
)

// errNoAnswer is the answer of a driver whose goroutine ended without one.
var errNoAnswer = errors.New("exited without a result")

// answer is what a driver made of an attempt, found to be one that it may give.
type answer struct {
	verdict auth.Verdict
	err     error
}

// call is an attempt that a driver was asked about.
type call struct {
	answered chan struct{} // closed when there is an answer
	answer
}

// call asks the driver on a goroutine of its own, and keeps it open until it has returned. settle gets the
// answer before anybody else.
func (g *generation) call(ctx context.Context, attempt *auth.Attempt, settle func(answer)) *call {
	c := &call{answered: make(chan struct{})}
	g.Hold()
	go func() {
		defer g.Release()
		given := answer{err: errNoAnswer}
		defer func() {
			if r := recover(); r != nil {
				given = answer{err: tenure.Caught(r)}
			}
			settle(given)
			c.answer = given
			close(c.answered)
		}()
		verdict, err := g.authenticator.Authenticate(ctx, attempt)
		if err == nil {
			verdict, err = g.checked(verdict)
		} else {
			verdict = auth.Verdict{Account: verdict.Account}
		}
		given = answer{verdict, err}
	}()
	return c
}

// wait returns the answer, or an error when ctx ends before there is one.
func (c *call) wait(ctx context.Context) answer {
	select {
	case <-c.answered:
		return c.answer
	case <-ctx.Done():
		return c.late(ctx)
	}
}

// lastWord is how long a driver whose time is over may take to say what it was doing.
const lastWord = 100 * time.Millisecond

// late is the answer of a driver whose time is over: none, but whose business that is
// it may still say.
func (c *call) late(ctx context.Context) answer {
	late := answer{err: fmt.Errorf("timed out: %w", context.Cause(ctx))}
	select {
	case <-c.answered:
		late.verdict.Account = c.verdict.Account
	case <-time.After(lastWord):
	}
	return late
}
