package rollout

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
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
	// comparePause is the pause after a comparison, as a multiple of its time.
	comparePause = 4
	// maxSampleWaits is how many comparisons may end undecided for lack of samples. A failure is counted before it is
	// sampled.
	maxSampleWaits = 10

	coversLess     = "the previous version may cover less: "
	samplesPending = "not all failures are sampled yet"
)

// probation is the state of one fresh version.
type probation struct {
	baseline     observe.Verdicts
	firstFailure time.Time

	compared, comparedBaseline observe.Comparison
	nextComparison             time.Time
	sampleWaits                int

	reason          string // set once the version is to be rolled back
	stays           bool   // it must not be rolled back
	warned, alerted bool
}

// changeKey identifies the latest change of a record. Unlike the record's ID, it outlasts an identical deployment.
type changeKey struct {
	transform string
	versions  uint64
	time      int64
	instance  Instance // one that is opened again counts its verdicts from zero
}

// isFresh reports whether an entry runs a version that is within its rollback window.
func (m *Manager) isFresh(e *entry) bool {
	window, change := m.RollbackPolicy().Window, e.latest()
	return change.Action == api.Deploy && e.instance != nil && window > 0 && time.Since(change.Time) <= window
}

// watch judges the fresh versions on this server, until the manager is closed.
func (m *Manager) watch() {
	watched := make(map[changeKey]*probation)
	for {
		fresh := make(map[changeKey]*probation)
		for _, e := range m.snapshot() {
			key := changeKey{e.Key(), e.Versions, e.latest().Time.UnixNano(), e.instance}
			p := cmp.Or(watched[key], new(probation))
			switch {
			case e.instance == nil:
			case m.isFresh(e) || p.reason != "":
				fresh[key] = p
				m.judge(e, p)
			default:
				e.instance.EndProbation()
			}
		}
		watched = fresh
		m.forgetReplaced()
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

// judge rolls a fresh version back if it fails where the previous one does not.
func (m *Manager) judge(e *entry, p *probation) {
	if p.reason == "" && !p.stays {
		m.examine(e, p)
	}
	if p.reason == "" {
		return
	}
	err := m.rollBackFailing(m.ctx, e, p.reason)
	refusal, _ := errors.AsType[*api.Error](err)
	switch {
	case err == nil || m.ctx.Err() != nil:
	case refusal != nil && refusal.Code == api.Forbidden:
		m.alert(e, p, p.reason, err.Error())
		p.reason = ""
		p.stays = true
	case !p.warned:
		p.warned = true
		m.Log.Warn("A failing transform cannot be rolled back yet",
			"transform", e.Key(), "reason", p.reason, "error", err)
	}
}

// examine reads the verdicts of a fresh version. If it fails, examine sets the reason for a rollback, or alerts.
func (m *Manager) examine(e *entry, p *probation) {
	verdicts, share := e.instance.Verdicts(), m.RollbackPolicy().Share
	failed, total := verdicts.Failed-p.baseline.Failed, verdicts.Total()-p.baseline.Total()
	if p.firstFailure.IsZero() && failed > 0 {
		p.firstFailure = time.Now()
	}
	needed := uint64(minFailures)
	if failed == verdicts.Total() && time.Since(p.firstFailure) >= hopelessTime {
		needed = hopelessFailures
	}
	if failed >= needed && float64(failed) >= share*float64(total) {
		if time.Now().Before(p.nextComparison) {
			return
		}
		failure := fmt.Sprintf("version %d failed on %d of %d messages on server %s",
			e.Current().Number, failed, total, m.Server)
		obstacle := m.compare(e, p, needed, share*float64(total)/float64(failed))
		switch obstacle {
		case samplesPending:
			p.sampleWaits++
			return
		case "":
			p.reason = failure
		default:
			m.alert(e, p, failure, obstacle)
		}
	}
	if total >= sampleMessages {
		p.baseline = verdicts
		p.comparedBaseline = p.compared
	}
}

// compare returns why a failing version must stay, or "". The previous version must transform the given number and
// share of the sampled failures.
func (m *Manager) compare(e *entry, p *probation, needed uint64, share float64) (obstacle string) {
	current := e.Current()
	if current.Replaces == 0 {
		return "it has no previous version"
	}
	if identical(current, e.Version(current.Replaces)) { // a server of an earlier release has deployed it
		return "it is identical to the previous version, and has not been compared with an earlier one"
	}
	began := time.Now()
	found, err := e.instance.Compare(m.ctx)
	p.nextComparison = time.Now().Add(comparePause * time.Since(began))
	if err != nil {
		return err.Error()
	}
	p.compared = found
	replayed := found.Replayed - p.comparedBaseline.Replayed
	regressions := found.Regressions - p.comparedBaseline.Regressions
	switch {
	case found.Gap != "":
		return coversLess + found.Gap
	case replayed < needed && p.sampleWaits < maxSampleWaits:
		return samplesPending
	case regressions < needed || float64(regressions) < share*float64(replayed):
		return fmt.Sprintf("the previous version transforms only %d of %d such messages", regressions, replayed)
	case !found.Broken:
		return "a publisher may have chosen these messages, and nothing shows that it fails on ordinary ones"
	}
	return ""
}

// alert reports, once, that a failing version stays.
func (m *Manager) alert(e *entry, p *probation, failure, obstacle string) {
	current := m.entry(e.Key())
	if p.alerted || m.ctx.Err() != nil || current == nil || current.ID != e.ID {
		return
	}
	p.alerted = true
	reason := failure + "; " + obstacle
	m.Log.Error("A deployed transform is failing, and is not rolled back", "transform", e.Key(), "reason", reason)
	m.staying.Store(e.Key(), &stayingVersion{e.instance, reason, e.instance.Verdicts()})
	change := api.Change{
		Action: api.Failing, Time: time.Now().UTC(), Server: m.Server, Reason: reason, Version: e.Current(),
	}
	m.Announce(&api.Event{Type: api.EventType, ID: rand.Text(), Name: e.Name, Owner: e.Owner, Change: change})
}
