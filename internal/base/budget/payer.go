package budget

import (
	"context"

	"github.com/trellismq/trellis/internal/base/wait"
)

// Payer says who pays for loading a transform or a filter. The zero Payer is the operator, who has no budget.
type Payer struct {
	Account *Account
	// Committed is set for a version that has been accepted before, which the budget must not refuse.
	Committed bool
}

// NewLease returns an empty lease. That of committed work is forced: it is never refused.
func (p Payer) NewLease() *Lease { return &Lease{account: p.Account, forced: p.Committed} }

// Run is [Account.Run], except that it does not refuse committed work.
func (p Payer) Run(work func() error) error {
	if p.Committed {
		return p.Account.charged(work)
	}
	return p.Account.Run(work)
}

// MaxMemory returns the account's limit in bytes, or 0 for none.
func (p Payer) MaxMemory() int64 {
	if p.Account == nil {
		return 0
	}
	return p.Account.maxMemory.Load()
}

// Compile runs long work that needs scratch bytes of memory, and charges for both. An account has one such work at a
// time, which takes no turn. Its memory counts only as far as there is any to spare, so that the version which it is
// to replace goes on working; the caller must have checked it against the whole limit.
func (p Payer) Compile(ctx context.Context, scratch int64, work func() error) error {
	a := p.Account
	if a == nil {
		return work()
	}
	select {
	case a.compiling <- struct{}{}:
		defer func() { <-a.compiling }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if debt := a.Debt(); debt > 0 && !p.Committed && !wait.Sleep(ctx, debt) {
		return context.Cause(ctx)
	}
	scratch = min(scratch, a.Spare())
	a.Force(scratch)
	defer a.Release(scratch)
	return a.charged(work)
}
