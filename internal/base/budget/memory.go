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
			"and too little is left of the %d for all accounts", e.Account, e.Needed, e.Used, e.Limit)
	}
	return fmt.Sprintf("account %q exceeds budgets.max_memory: %d bytes are needed, and %d of %d are in use",
		e.Account, e.Needed, e.Used, e.Limit)
}

// priority says in which order a shortage refuses reservations.
type priority uint8

const (
	newWork       priority = iota // a filter or a deployment that is not admitted yet
	runningWork                   // what admitted work needs for its messages
	committedWork                 // stored state, which is never refused
)

// smallAccountPart divides the accounts' capacity into the most that a small account holds.
const smallAccountPart = 8

// Reserve takes memory for admitted work, or fails with a [MemoryError] and takes nothing. It may reclaim [Idle]
// memory, but waits for no other.
func (a *Account) Reserve(bytes int64) error { return a.reserve(bytes, runningWork) }

func (a *Account) reserve(bytes int64, p priority) error {
	if a == nil {
		return nil
	}
	refusal := a.tryReserve(bytes, p)
	switch {
	case refusal == nil:
	case p == committedWork:
		a.Force(bytes)
	default:
		return a.refuse(refusal)
	}
	return nil
}

// tryReserve takes the memory, or returns a refusal that is not counted yet.
func (a *Account) tryReserve(bytes int64, p priority) *MemoryError {
	for {
		used := a.memory.Load()
		if !a.withinLimit(used, bytes) {
			return &MemoryError{Account: a.name, Needed: bytes, Used: used, Limit: a.maxMemory.Load()}
		}
		fits := a.makeRoom(bytes, p)
		if !fits {
			return a.shortage(bytes)
		}
		reserved := a.memory.CompareAndSwap(used, used+bytes)
		if reserved {
			a.share.Add(bytes)
			chargedHeap.Add(bytes)
			return nil
		}
	}
}

func (a *Account) withinLimit(used, more int64) bool {
	limit := a.maxMemory.Load()
	return limit == 0 || more <= 0 || more <= limit-used
}

// sharesServer reports whether a shortage of the server binds the account.
func (a *Account) sharesServer() bool { return a.shared.Load() && a.server.Limit() > 0 }

// makeRoom reports whether the server has more bytes for the account, after it has reclaimed what that takes.
func (a *Account) makeRoom(bytes int64, p priority) bool {
	if bytes <= 0 || !a.sharesServer() {
		return true
	}
	fits := a.server.makeRoom(a.watermark(bytes, p), bytes)
	return fits || bytes <= a.guaranteedRoom()
}

func (a *Account) watermark(more int64, p priority) watermark {
	small := more <= a.server.AccountsCapacity()/smallAccountPart-a.memory.Load()
	switch {
	case small && p == newWork:
		return newInSmallAccount
	case small:
		return runningInSmallAccount
	case p == newWork:
		return newInLargeAccount
	}
	return runningInLargeAccount
}

// guaranteedRoom returns how many more bytes the account may take, whatever the others hold.
func (a *Account) guaranteedRoom() int64 {
	holders := max(a.server.Accounts.holders.Load(), 1)
	return a.server.Limit()/guaranteedPart/holders - a.memory.Load()
}

func (a *Account) shortage(needed int64) *MemoryError {
	return &MemoryError{
		Account: a.name, Needed: needed, Used: a.memory.Load(), Limit: a.server.AccountsCapacity(), Shared: true,
	}
}

// refuse counts a refusal, and returns it.
func (a *Account) refuse(refusal *MemoryError) error {
	a.refusals.Add(1)
	if report := a.server.onShortage.Load(); report != nil && refusal.Shared {
		(*report)(refusal)
	}
	return refusal
}

// memoryLimit returns the account's own limit, or else the capacity that it shares. 0 means none.
func (a *Account) memoryLimit() int64 {
	limit := a.maxMemory.Load()
	if limit == 0 && a.sharesServer() {
		return a.server.AccountsCapacity()
	}
	return limit
}

// Force takes memory even past the limit. It is for what cannot be refused, such as stored state at a start.
func (a *Account) Force(bytes int64) {
	if a != nil {
		a.memory.Add(bytes)
		chargedHeap.Add(bytes)
		a.share.Add(bytes)
	}
}

// Release returns memory that Reserve or Force has taken.
func (a *Account) Release(bytes int64) { a.Force(-bytes) }

// spareStep is how many bytes of idle memory Spare reclaims ahead of their use.
const spareStep = 1 << 20

// Spare returns how much memory is left for work that can do with less. That leaves a quarter of the limit to the work
// that cannot.
func (a *Account) Spare() int64 {
	if a == nil {
		return math.MaxInt64
	}
	spare := int64(math.MaxInt64)
	if limit := a.maxMemory.Load(); limit > 0 {
		spare = limit - limit/4 - a.memory.Load()
	}
	if a.sharesServer() {
		guaranteed := a.guaranteedRoom()
		if guaranteed < spareStep {
			a.server.makeRoom(newInLargeAccount, spareStep)
		}
		spare = min(spare, max(a.server.room(newInLargeAccount), guaranteed))
	}
	return max(spare, 0)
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
