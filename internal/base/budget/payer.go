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

// NewLease returns an empty lease. A shortage refuses that of new work first, and that of committed work never.
func (p Payer) NewLease() *Lease { return &Lease{account: p.Account, priority: p.priority()} }

func (p Payer) priority() priority {
	if p.Committed {
		return committedWork
	}
	return newWork
}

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
	return p.Account.memoryLimit()
}

// SharesServer reports whether MaxMemory is the server's capacity for all accounts, and not a configured limit.
func (p Payer) SharesServer() bool { return p.Account != nil && p.Account.sharesServer() }

// Compile runs long work that needs scratch bytes of memory, and charges for both. An account has one such work at a
// time, which takes no turn. The caller must have checked scratch against MaxMemory.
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
	release, err := p.takeScratch(ctx, scratch)
	if err != nil {
		return err
	}
	defer release()
	return a.charged(work)
}
