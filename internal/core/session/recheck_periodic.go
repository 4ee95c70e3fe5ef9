package session

import (
	"context"
	"maps"
	"slices"
	"time"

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
	// failing holds the connections whose last recheck has met an outage, by ID.
	failing map[uint64]failingRecheck
}

type failingRecheck struct {
	dueRecheck
	retry, deadline time.Time
}

// RecheckEvery does what [Manager.Recheck] does, once per interval for each connection, until ctx ends. It spreads the
// connections over the interval.
func (m *Manager) RecheckEvery(ctx context.Context, interval time.Duration, selects func(*auth.Identity) bool) {
	p := periodicRecheck{
		manager: m, selects: selects, phases: int64(min(max(interval/minPhaseTime, 1), maxPhases)),
		failing: make(map[uint64]failingRecheck),
	}
	phaseTime, began := interval/time.Duration(p.phases), m.clock.Now()
	for done := int64(0); m.clock.Sleep(ctx, min(phaseTime, outagePause)); {
		reached := int64(m.clock.Now().Sub(began) / phaseTime)
		p.run(ctx, append(p.dueAgain(), p.dueIn(done, reached)...))
		done = reached
	}
}

// dueIn returns the connections of the phases from first to before end. These count on from interval to interval.
func (p *periodicRecheck) dueIn(first, end int64) []dueRecheck {
	if first >= end {
		return nil
	}
	skips := func(id uint64) bool {
		const goldenRatio = 0x9e3779b97f4a7c15 // spreads consecutive IDs evenly
		phase := int64((id * goldenRatio >> 32) * uint64(p.phases) >> 32)
		_, failing := p.failing[id]
		return failing || (phase+p.phases-first%p.phases)%p.phases >= end-first
	}
	m := p.manager
	m.mu.Lock()
	conns, leafs := m.mu.conns.all(), slices.Collect(maps.Keys(m.mu.leafs))
	m.mu.Unlock()
	conns = slices.DeleteFunc(conns, func(c *Conn) bool { return skips(c.ID()) })
	leafs = slices.DeleteFunc(leafs, func(l Leaf) bool { return skips(l.ID()) })
	return dueRechecks(conns, leafs, p.selects)
}

// dueAgain returns the failing rechecks whose pause is over.
func (p *periodicRecheck) dueAgain() (due []dueRecheck) {
	now := p.manager.clock.Now()
	for _, f := range p.failing {
		if !now.Before(f.retry) {
			due = append(due, f.dueRecheck)
		}
	}
	return due
}

// run makes one round of rechecks, and closes the connections whose grace period has ended.
func (p *periodicRecheck) run(ctx context.Context, due []dueRecheck) {
	m, wasFailing := p.manager, len(p.failing) > 0
	fresh := m.clock.Now().Add(outageGrace)
	earliest, deadlines := fresh, make(map[uint64]time.Time)
	for _, d := range due {
		if f, found := p.failing[d.id]; found {
			deadlines[d.id] = f.deadline
			delete(p.failing, d.id)
			if f.deadline.Before(earliest) {
				earliest = f.deadline
			}
		}
	}
	failed := m.recheckRound(ctx, due, earliest)
	if len(failed) > 0 && !wasFailing {
		m.config.Log.Warnf("Cannot authenticate connections again; each stays for up to %v: %v",
			outageGrace, failed[0].err)
	}
	now := m.clock.Now()
	for _, d := range failed {
		switch deadline, failedBefore := deadlines[d.id]; {
		case !failedBefore:
			p.failing[d.id] = failingRecheck{d, now.Add(outagePause), fresh}
		case now.Before(deadline):
			p.failing[d.id] = failingRecheck{d, now.Add(outagePause), deadline}
		default:
			d.close(AuthUnavailable)
		}
	}
}
