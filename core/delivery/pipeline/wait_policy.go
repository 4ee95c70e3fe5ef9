package pipeline

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/transform"
)

// WaitPolicy says how long one sender of messages can wait for transforms. Without one, each message has the whole
// timeout of a transform.
type WaitPolicy struct {
	// HasWaiters reports whether other work is waiting for the sender. A batch then shares one timeout. It may be nil.
	HasWaiters func() bool
	// Timeouts, unless it is nil, replaces the counts of each chain. It is for a sender that does not keep its chains.
	Timeouts *Timeouts
	// Limiter, unless it is nil, is shared with other senders. It needs Timeouts.
	Limiter *CallLimiter

	yields atomic.Int64
}

type waitPolicyKey struct{}

// Attach returns the context with which to execute the sender's runs.
func (p *WaitPolicy) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, waitPolicyKey{}, p)
}

// TakeYields returns how many blocking calls have left messages to a further call, and starts to count anew.
func (p *WaitPolicy) TakeYields() int { return int(p.yields.Swap(0)) }

// waitPolicyOf returns the wait policy of a context, or nil.
func waitPolicyOf(ctx context.Context) *WaitPolicy {
	p, _ := ctx.Value(waitPolicyKey{}).(*WaitPolicy)
	return p
}

// SharesTimeout reports whether the messages of a blocking call must share one timeout.
func SharesTimeout(ctx context.Context) bool {
	p := waitPolicyOf(ctx)
	return p != nil && p.HasWaiters != nil && p.HasWaiters()
}

// callContext returns the context for a blocking call of a chain with these counts. p may be nil.
func (p *WaitPolicy) callContext(wait context.Context, timeouts *Timeouts) context.Context {
	if p == nil {
		return timeouts.Attach(wait)
	}
	if p.Timeouts != nil {
		timeouts = p.Timeouts
	}
	return timeouts.Attach(p.Attach(wait))
}

// awaitTurn waits until the sender may call a transform, and returns the function that ends the turn. p may be nil.
func (p *WaitPolicy) awaitTurn(name string) (end func()) {
	if p == nil || p.Limiter == nil {
		return func() {}
	}
	return p.Limiter.take(turnKey{transform: name, timedOut: p.Timeouts.has(name)})
}

// speedReporter is a transformer that knows its pace.
type speedReporter interface {
	// IsSlow reports whether a full batch may take longer than one timeout.
	IsSlow() bool
}

// IsSlow reports whether a full batch may take the stage longer than the timeout of its transform.
func (s *Stage) IsSlow() bool {
	reporter, ok := s.Transformer.(speedReporter)
	return s.waitsPerMessage() && ok && reporter.IsSlow()
}

// waitsPerMessage reports whether the stage can block for each message.
func (s *Stage) waitsPerMessage() bool { return s.Timeout > 0 && s.Dependence == transform.OnMessage }

// EgressMayWait reports whether a transform on the way to receivers can block for each message. p may be nil.
func (p *Pipeline) EgressMayWait() bool { return p != nil && p.waits&EgressHooks != 0 }

// IsSlowFor reports whether a slow stage selects one of the subjects, each of which may be nil.
func (c *Chain) IsSlowFor(subjects ...[]byte) bool {
	for i := range c.stages {
		s := &c.stages[i]
		selects := func(name []byte) bool { return name != nil && s.Concerns(c.Account, c.Connection, name) }
		if s.IsSlow() && slices.ContainsFunc(subjects, selects) {
			return true
		}
	}
	return false
}

// IsSlowAtEgress reports whether a slow stage of an account selects a subject on its way to receivers. p may be nil.
func (p *Pipeline) IsSlowAtEgress(account string, name []byte) bool {
	return p.EgressMayWait() &&
		p.AnyStage(EgressHooks, account, func(s *Stage) bool { return s.IsSlow() && s.Selects(account, name) })
}
