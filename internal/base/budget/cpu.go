package budget

import (
	"fmt"
	"time"
)

// burst is how far an account may run ahead of its share of the CPU, and maxDebt how much more is remembered.
const burst, maxDebt = time.Second, 10 * time.Second

// Charge accounts for work that has just ended.
func (a *Account) Charge(spent time.Duration) {
	if a == nil {
		return
	}
	a.cpuTime.Add(int64(spent))
	percent := a.maxCPU.Load()
	if percent == 0 {
		return
	}
	now := time.Since(a.origin)
	cost := spent * 100 / time.Duration(percent)
	for {
		old := a.paidUntil.Load()
		next := min(max(time.Duration(old), now-spent)+cost, now+burst+maxDebt)
		charged := a.paidUntil.CompareAndSwap(old, int64(next))
		if charged {
			return
		}
	}
}

// Debt returns how long the account's next work has to wait, or 0.
func (a *Account) Debt() time.Duration {
	if a == nil || a.maxCPU.Load() == 0 {
		return 0
	}
	return max(time.Duration(a.paidUntil.Load())-time.Since(a.origin)-burst, 0)
}

// CPUError is the refusal of work that cannot wait for a debt to be paid.
type CPUError struct {
	Account string
	Debt    time.Duration
}

func (e *CPUError) Error() string {
	return fmt.Sprintf("account %q exceeds budgets.max_cpu: try again in %v", e.Account, e.Debt.Round(time.Second))
}

// Run does work that cannot wait for a turn, and charges for it. It fails with a [CPUError] instead if the debt is
// larger than work in turns usually leaves it.
func (a *Account) Run(work func() error) error {
	debt := a.Debt()
	if debt > burst {
		return &CPUError{Account: a.name, Debt: debt}
	}
	return a.charged(work)
}

func (a *Account) charged(work func() error) error {
	began := time.Now()
	err := work()
	a.Charge(time.Since(began))
	return err
}
