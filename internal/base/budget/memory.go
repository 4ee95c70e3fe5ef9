package budget

import (
	"fmt"
	"math"
)

// MemoryError is the refusal of a reservation.
type MemoryError struct {
	Account             string
	Needed, Used, Limit int64
	Shared              bool // the limit is that of all accounts together
}

func (e *MemoryError) Error() string {
	if e.Shared {
		return fmt.Sprintf("account %q exceeds its share of budgets.server_memory: %d bytes are needed, it has %d, "+
			"and all accounts may have %d", e.Account, e.Needed, e.Used, e.Limit)
	}
	return fmt.Sprintf("account %q exceeds budgets.max_memory: %d bytes are needed, and %d of %d are in use",
		e.Account, e.Needed, e.Used, e.Limit)
}

// Reserve takes memory from the budget, or fails with a [MemoryError] and takes nothing.
func (a *Account) Reserve(bytes int64) error {
	if a == nil {
		return nil
	}
	for {
		used, limit := a.memory.Load(), a.maxMemory.Load()
		if limit > 0 && bytes > 0 && bytes > limit-used {
			a.refusals.Add(1)
			return &MemoryError{Account: a.name, Needed: bytes, Used: used, Limit: limit}
		}
		if bytes > 0 && a.shared.Load() && a.share.Exceeds(100, bytes) {
			a.refusals.Add(1)
			return &MemoryError{Account: a.name, Needed: bytes, Used: used, Limit: a.share.Pool.Limit(), Shared: true}
		}
		reserved := a.memory.CompareAndSwap(used, used+bytes)
		if reserved {
			a.share.Add(bytes)
			return nil
		}
	}
}

// Force takes memory even past the limit. It is for what cannot be refused, such as stored state at a start.
func (a *Account) Force(bytes int64) {
	if a != nil {
		a.memory.Add(bytes)
		a.share.Add(bytes)
	}
}

// Release returns memory that Reserve or Force has taken.
func (a *Account) Release(bytes int64) { a.Force(-bytes) }

// Spare returns how much memory is left for work that can do with less. That leaves a quarter of the limit to the work
// that cannot.
func (a *Account) Spare() int64 {
	if a == nil {
		return math.MaxInt64
	}
	limit := a.maxMemory.Load()
	switch {
	case limit == 0:
		return math.MaxInt64
	case a.shared.Load() && a.share.Exceeds(75, 0):
		return 0
	}
	return max(limit-limit/4-a.memory.Load(), 0)
}

// maxInFlight is the number of bytes above which an account's further copies wait.
const maxInFlight = 32 << 20

// AddInFlight counts bytes of messages that the server has copied for the account and that are not stored yet. A
// negative number returns them. It reports whether there was room before, which does not depend on the memory limit, so
// that copies go on when the budget is used up. A caller that gets false returns the bytes, and tries again later.
func (a *Account) AddInFlight(bytes int64) (hadRoom bool) {
	if a == nil {
		return true
	}
	a.Force(bytes)
	return a.inFlight.Add(bytes)-bytes < maxInFlight
}
