package budget

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// minOverdraft is the least size of a server's overdraft, in bytes.
	minOverdraft = 16 << 20
	// maxOverdraftWait ends the wait of a call whose context has no earlier deadline.
	maxOverdraftWait = time.Minute
)

// WorkingSet is the memory that admitted code needs in order to run, such as that of a WASM instance. When the server
// is short, it waits for the overdraft: memory past the accounts' capacity that one working set has at a time. So calls
// run one after the other instead of failing.
//
// A WorkingSet belongs to one goroutine at a time.
type WorkingSet struct {
	Account *Account
	// Guaranteed is the size in bytes up to which a configured limit does not refuse it.
	Guaranteed int64

	bytes     int64
	overdrawn int64 // the part of bytes that is from the overdraft
}

// Admit adds memory for code that is being loaded, by the rules of [Payer.NewLease].
func (w *WorkingSet) Admit(bytes int64, committed bool) error {
	err := w.Account.reserve(bytes, Payer{Committed: committed}.priority())
	if err == nil {
		w.add(bytes)
	}
	return err
}

// Grow adds memory for a call, or fails with a [MemoryError].
func (w *WorkingSet) Grow(ctx context.Context, bytes int64) error {
	a := w.Account
	if a == nil {
		return nil
	}
	a.server.idle.reclaimUntil(&a.idle, func() bool { return a.withinLimit(a.memory.Load(), bytes) })
	refusal := a.tryReserve(bytes, runningWork)
	switch {
	case refusal == nil:
	case refusal.Shared:
		granted := w.overdraw(ctx, bytes)
		if !granted {
			return a.refuse(refusal)
		}
	case bytes <= w.Guaranteed-w.bytes:
		a.Force(bytes)
	default:
		return a.refuse(refusal)
	}
	w.add(bytes)
	return nil
}

// Displace adds memory that is neither refused nor waited for. It first reclaims idle memory down to the lowest
// watermark, so that the working set takes no room from new work.
func (w *WorkingSet) Displace(bytes int64) {
	if s := w.Account.server; s.Limit() > 0 {
		s.idle.reclaimUntil(&s.idle.all, func() bool { return bytes <= s.totalRoom(newInLargeAccount) })
	}
	w.Account.Force(bytes)
	w.add(bytes)
}

func (w *WorkingSet) add(bytes int64) {
	w.bytes += bytes
	if w.Account != nil {
		w.Account.server.working.Add(bytes)
	}
}

// overdraw waits for the overdraft, and reports whether it has charged the account.
func (w *WorkingSet) overdraw(ctx context.Context, bytes int64) bool {
	a := w.Account
	if bytes > max(a.server.Limit()/overdraftPart, minOverdraft)-w.overdrawn {
		return false
	}
	if !w.Overdrawn() {
		ctx, cancel := context.WithTimeout(ctx, maxOverdraftWait)
		defer cancel()
		var err error
		Pause(ctx, func(ctx context.Context) { err = wait.Take(ctx, a.server.overdraft) })
		if err != nil {
			return false
		}
		refusal := a.tryReserve(bytes, runningWork)
		if refusal == nil { // the shortage has ended meanwhile
			<-a.server.overdraft
			return true
		}
	}
	a.Force(bytes)
	w.overdrawn += bytes
	return true
}

// Overdrawn reports whether others may be waiting for the working set. Its owner must then release it after the call.
func (w *WorkingSet) Overdrawn() bool { return w.overdrawn > 0 }

// Release returns all the memory.
func (w *WorkingSet) Release() {
	w.Account.Release(w.bytes)
	if w.Overdrawn() {
		<-w.Account.server.overdraft
	}
	w.add(-w.bytes)
	w.overdrawn = 0
}
