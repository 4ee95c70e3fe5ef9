package latency

import (
	"strings"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
)

// Report is the responder's half of a measurement.
type Report struct {
	Account string `json:"account"`
	Reply   string `json:"req_id"`
	Metric  metric `json:"m2"`
}

// pendingMerge has the response or the report of one request, and waits for the other.
type pendingMerge struct {
	local   *Measurement
	took    int64 // nanoseconds until the response arrived
	remote  *metric
	timeout clock.Timer
}

// ReportSubject returns the subject in the system account on which this server gets reports.
func (l *Tracker) ReportSubject() string {
	return reportPrefix + strings.TrimSuffix(l.replySuffix, measuredSuffix)
}

// Merge takes the report of a responder's server. It ignores one whose request is over. isOpen reports whether the
// request still waits for its response, and runs under the tracker's lock.
func (l *Tracker) Merge(report *Report, isOpen func() bool) {
	l.merge(requestKey{report.Account, report.Reply}, func(p *pendingMerge) bool {
		p.remote = &report.Metric
		return p.local != nil || isOpen()
	})
}

// FinishRemote ends a request whose response came from another server on the subject reply. release closes the request,
// and reports whether it was still open. It may run under the tracker's lock.
func (ms *Measurement) FinishRemote(reply string, release func() bool) {
	l := ms.tracker
	if _, getsReports := l.config.SystemAccount(); !getsReports {
		wasOpen := release()
		if wasOpen {
			ms.Publish(OK, &requestinfo.Info{Account: ms.account})
		}
		return
	}
	l.merge(requestKey{ms.account, reply}, func(p *pendingMerge) bool {
		wasOpen := release()
		if wasOpen {
			p.local, p.took = ms, l.config.Clock.Now().Sub(ms.received).Nanoseconds()
		}
		return wasOpen
	})
}

// merge adds one half to a measurement, unless add reports false, and publishes the metric once it has both.
func (l *Tracker) merge(key requestKey, add func(*pendingMerge) bool) {
	l.mu.Lock()
	p := l.merging[key]
	if p == nil {
		p = new(pendingMerge)
	}
	added := add(p)
	complete := added && p.local != nil && p.remote != nil
	if added {
		if l.merging == nil {
			l.merging = make(map[requestKey]*pendingMerge)
		}
		l.merging[key] = p
		l.config.Clock.Arm(&p.timeout, reportTimeout, func(time.Time) { l.publishMerged(key) })
	}
	l.mu.Unlock()
	if complete {
		l.publishMerged(key)
	}
}

func (l *Tracker) publishMerged(key requestKey) {
	l.mu.Lock()
	p := l.merging[key]
	delete(l.merging, key)
	l.mu.Unlock()
	if p == nil {
		return
	}
	l.config.Clock.Stop(&p.timeout)
	if p.local == nil {
		return
	}
	m := p.local.metric
	m.Status, m.Responder = OK.code, &requestinfo.Info{Account: key.account}
	m.Service, m.Total = p.took, p.took+m.Requestor.RTT
	if p.remote != nil && p.remote.Responder != nil {
		m.Responder, m.Service = p.remote.Responder, max(p.remote.Service, 0)
		m.System = max(p.took-m.Service-m.Responder.RTT, 0)
	}
	p.local.send(m)
}
