package hold

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/clock/timing"
)

// A hold must be requested again every Renewal. It ends by itself after leaseTime, as when its requester has died.
const (
	Renewal   = time.Second
	leaseTime = 3 * time.Second
)

// Lease is the lifetime of one hold on one server.
type Lease struct {
	renewable bool
	renewed   chan struct{} // has room for one signal
	released  chan struct{}
}

// NewLease returns a lease. Only that of a hold within a cluster is renewable.
func NewLease(renewable bool) *Lease {
	return &Lease{renewable: renewable, renewed: make(chan struct{}, 1), released: make(chan struct{})}
}

// Renew extends a renewable lease. It does not block.
func (l *Lease) Renew() {
	select {
	case l.renewed <- struct{}{}:
	default:
	}
}

// Release ends the lease. Call it at most once.
func (l *Lease) Release() { close(l.released) }

// AwaitEnd returns when the lease is released or has expired, or ctx ends.
func (l *Lease) AwaitEnd(ctx context.Context, c *timing.Clock) {
	if !l.renewable {
		c.Await(maxLeafHold, l.released, ctx.Done())
		return
	}
	for renewed := true; renewed; {
		renewed = l.awaitRenewal(ctx, c)
	}
}

func (l *Lease) awaitRenewal(ctx context.Context, c *timing.Clock) bool {
	expired, stop := c.After(leaseTime)
	defer stop()
	select {
	case <-l.renewed:
		return true
	case <-l.released:
	case <-expired:
	case <-ctx.Done():
	}
	return false
}
