package budget

import "sync/atomic"

// Lease is the memory that one owner has taken from a budget, so that it can be returned at once. It is safe for
// concurrent use. A nil Lease takes nothing.
type Lease struct {
	account  *Account
	priority priority
	bytes    atomic.Int64
}

// NewLease returns an empty lease for admitted work, which is refused memory past the limit.
func (a *Account) NewLease() *Lease { return &Lease{account: a, priority: runningWork} }

// MayRefuse reports whether the lease is for work that limits may turn away.
func (l *Lease) MayRefuse() bool { return l != nil && l.priority != committedWork }

// Take adds memory to the lease, or fails with a [MemoryError].
func (l *Lease) Take(bytes int64) error {
	if l == nil {
		return nil
	}
	return l.take(bytes, l.priority)
}

func (l *Lease) take(bytes int64, p priority) error {
	a := l.account
	if a == nil {
		return nil
	}
	if !a.mayLease(bytes, p) {
		refusal := a.shortage(bytes)
		refusal.Limit = min(refusal.Limit, a.server.leaseCapacity())
		return a.refuse(refusal)
	}
	err := a.reserve(bytes, p)
	if err != nil {
		return err
	}
	a.server.leased.Add(bytes)
	l.bytes.Add(bytes)
	return nil
}

// mayLease reports whether more bytes keep the server's leases below the account's watermark.
func (a *Account) mayLease(bytes int64, p priority) bool {
	if bytes <= 0 || p == committedWork || !a.sharesServer() {
		return true
	}
	room := a.server.leaseCapacity()/16*int64(a.watermark(bytes, p)) - a.server.leased.Load()
	return bytes <= max(room, a.guaranteedRoom())
}

func (a *Account) releaseLeased(bytes int64) {
	if a != nil {
		a.server.leased.Add(-bytes)
		a.Release(bytes)
	}
}

// Return gives back a part of what was taken, unless Release has.
func (l *Lease) Return(bytes int64) {
	for l != nil && bytes > 0 {
		held := l.bytes.Load()
		bytes = min(bytes, held)
		returned := l.bytes.CompareAndSwap(held, held-bytes)
		if returned {
			l.account.releaseLeased(bytes)
			return
		}
	}
}

// Release gives back all that was taken. The lease can be used again.
func (l *Lease) Release() {
	if l != nil {
		l.account.releaseLeased(l.bytes.Swap(0))
	}
}

// Confirm checks a forced lease against the limit after all. Past the limit, it releases the lease and returns a
// [MemoryError].
func (l *Lease) Confirm() error {
	bytes := l.bytes.Load()
	l.Release()
	return l.take(bytes, newWork)
}
