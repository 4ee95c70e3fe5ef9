package session

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/sdk/auth"
)

// An interval is divided into phases. Each costs a pass over all connections.
const (
	minPhaseTime = 50 * time.Millisecond
	maxPhases    = 256
)

// periodicRecheck is the state of one call of RecheckEvery.
type periodicRecheck struct {
	manager *Manager
	selects func(*auth.Identity) bool
	phases  int64
}

// RecheckEvery does what [Manager.Recheck] does, once per interval for each connection, until ctx ends. It spreads the
// connections over the interval.
func (m *Manager) RecheckEvery(ctx context.Context, interval time.Duration, selects func(*auth.Identity) bool) {
	p := periodicRecheck{
		manager: m, selects: selects, phases: int64(min(max(interval/minPhaseTime, 1), maxPhases)),
	}
	phaseTime, began := interval/time.Duration(p.phases), m.clock.Now()
	for done := int64(0); m.clock.Sleep(ctx, phaseTime); {
		reached := int64(m.clock.Now().Sub(began) / phaseTime)
		m.leases.RenewIdle(p.dueIn(done, reached)...)
		done = reached
	}
}

// dueIn returns the connections of the phases from first to before end. These count on from interval to interval.
func (p *periodicRecheck) dueIn(first, end int64) []lease.Holder {
	if first >= end {
		return nil
	}
	skips := func(id uint64) bool {
		const goldenRatio = 0x9e3779b97f4a7c15 // spreads consecutive IDs evenly
		phase := int64((id * goldenRatio >> 32) * uint64(p.phases) >> 32)
		return (phase+p.phases-first%p.phases)%p.phases >= end-first
	}
	m := p.manager
	m.mu.Lock()
	conns, leafs := m.mu.conns.all(), slices.Collect(maps.Keys(m.mu.leafs))
	m.mu.Unlock()
	conns = slices.DeleteFunc(conns, func(c *Conn) bool { return skips(c.ID()) })
	leafs = slices.DeleteFunc(leafs, func(l Leaf) bool { return skips(l.ID()) })
	return append(holders(conns, leafs, p.selects), selectPermits(conns, p.selects)...)
}
