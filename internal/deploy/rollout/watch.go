package rollout

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/deploy/api"
	"github.com/trellismq/trellis/internal/observe"
)

const (
	// watchInterval is how often the verdicts of fresh versions are read.
	watchInterval = 200 * time.Millisecond
	// minFailures is the number of failed messages from which their share counts.
	minFailures = 10
	// A version without any success needs only hopelessFailures, over hopelessTime. An endless loop is throttled, and
	// would take long to reach minFailures.
	hopelessFailures, hopelessTime = 3, 5 * time.Second
	// sampleMessages is the number of messages after which a healthy version's count starts again, so that a good start
	// does not hide later failures.
	sampleMessages = 1000
)

// probation is the state of one fresh version.
type probation struct {
	baseline     observe.Verdicts
	firstFailure time.Time
	reason       string // set once the version has failed
	warned       bool
}

// watch rolls back the fresh versions that fail on this server, until the manager is closed.
func (m *Manager) watch() {
	watched := make(map[string]*probation) // by record ID
	for {
		fresh := make(map[string]*probation)
		for _, e := range m.snapshot() {
			policy, change := m.RollbackPolicy(), e.latest()
			p := watched[e.ID]
			expired := policy.Window <= 0 || time.Since(change.Time) > policy.Window
			if change.Action != api.Deploy || e.instance == nil || expired && (p == nil || p.reason == "") {
				continue
			}
			if p == nil {
				p = new(probation)
			}
			fresh[e.ID] = p
			m.judge(e, p, policy.Share)
		}
		watched = fresh
		var next <-chan time.Time
		if len(watched) > 0 {
			next = time.After(watchInterval)
		}
		select {
		case <-next:
		case <-m.installed:
		case <-m.ctx.Done():
			return
		}
	}
}

// judge reads the verdicts of a fresh version, and rolls it back if it has failed.
func (m *Manager) judge(e *entry, p *probation, share float64) {
	verdicts := e.instance.Verdicts()
	failed, total := verdicts.Failed-p.baseline.Failed, verdicts.Total()-p.baseline.Total()
	if p.firstFailure.IsZero() && failed > 0 {
		p.firstFailure = time.Now()
	}
	hopeless := failed == verdicts.Total() && failed >= hopelessFailures && time.Since(p.firstFailure) >= hopelessTime
	switch {
	case p.reason != "":
	case hopeless || failed >= minFailures && float64(failed) >= share*float64(total):
		p.reason = fmt.Sprintf("version %d failed on %d of %d messages on server %s",
			e.Current().Number, failed, total, m.Server)
	case total >= sampleMessages:
		p.baseline = verdicts
	}
	if p.reason == "" {
		return
	}
	err := m.rollBackFailing(m.ctx, e, p.reason)
	if err != nil && !p.warned && m.ctx.Err() == nil {
		p.warned = true
		m.Log.Warn("A failing transform cannot be rolled back yet",
			"transform", e.Key(), "reason", p.reason, "error", err)
	}
}
