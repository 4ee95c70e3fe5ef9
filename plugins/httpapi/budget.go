package httpapi

import (
	"context"
	"math"
	"net/netip"
	"runtime/debug"
	"sync"

	"github.com/trellismq/trellis/core/config"
)

// assumedMemory stands for server_memory if neither that nor the Go runtime has a limit.
const assumedMemory = 1 << 30

// bodyMemory returns how many bytes all bodies may take together: a quarter of the server's memory.
func bodyMemory(o *config.Options) int64 {
	var memory int64
	if o.Budgets != nil {
		memory = o.Budgets.ServerMemory
	}
	runtimeLimit := debug.SetMemoryLimit(-1) // only reads it; the server derives it from the container's limit
	switch {
	case memory < 0:
		return math.MaxInt64
	case memory > 0:
		return memory / 4
	case runtimeLimit < math.MaxInt64:
		return runtimeLimit / 4
	}
	return assumedMemory / 4
}

// sender is who holds a share of the budget: a user, or the address of an anonymous caller.
type sender struct {
	account, user string
	address       netip.Addr
}

// bodyBudget bounds the memory of the bodies in progress. It is safe for concurrent use.
type bodyBudget struct {
	mu          sync.Mutex
	limit, used int64
	held        map[sender]int64
	changed     chan struct{} // is closed and replaced when there may be more room
}

func newBodyBudget() *bodyBudget {
	return &bodyBudget{held: make(map[sender]int64), changed: make(chan struct{})}
}

func (b *bodyBudget) setLimit(limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = limit
	b.wakeLocked()
}

func (b *bodyBudget) wakeLocked() {
	close(b.changed)
	b.changed = make(chan struct{})
}

// reserve waits for room. release gives it back, and may be called more than once.
func (b *bodyBudget) reserve(ctx context.Context, who sender, size int64) (release func(), _ error) {
	for {
		reserved, changed := b.tryReserve(who, size)
		if reserved {
			return sync.OnceFunc(func() { b.release(who, size) }), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// tryReserve lets a sender hold no more than is free, which is about half of what the others leave. A body that exceeds
// the whole budget passes alone.
func (b *bodyBudget) tryReserve(who sender, size int64) (reserved bool, changed <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fits := b.held[who]+size <= b.limit-b.used
	if !fits && b.used > 0 {
		return false, b.changed
	}
	b.held[who] += size
	b.used += size
	return true, nil
}

func (b *bodyBudget) release(who sender, size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= size
	b.held[who] -= size
	if b.held[who] == 0 {
		delete(b.held, who)
	}
	b.wakeLocked()
}
