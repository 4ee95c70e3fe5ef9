package delivery

import (
	"bytes"
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/clock"
)

// If the responder to a measured request is on another server, that server measures the service time and reports it in
// the system account. The requester's server merges the report with its own measurement.

const (
	latencyReportPrefix = "$SYS.LATENCY.M2."
	// latencyReportTimeout is how long a response waits for the report. The metric then lacks the responder's details.
	latencyReportTimeout = 2 * time.Second
	// maxTrackedRequests bounds the unanswered measured requests of other servers.
	maxTrackedRequests = 100_000
)

// latencyReport is the responder's half of a measurement.
type latencyReport struct {
	Account string        `json:"account"`
	Reply   string        `json:"req_id"`
	Metric  latencyMetric `json:"m2"`
}

type requestKey struct{ account, reply string }

// remoteLatency holds the measurements that involve another server.
type remoteLatency struct {
	mu      sync.Mutex
	tracked map[requestKey]*trackedRequest // requests of other servers
	merging map[requestKey]*pendingMerge   // requests of this server
}

type trackedRequest struct {
	arrived time.Time
	expiry  clock.Timer
}

// pendingMerge has the response or the report of one request, and waits for the other.
type pendingMerge struct {
	local   *measurement
	took    int64 // nanoseconds until the response arrived
	remote  *latencyMetric
	timeout clock.Timer
}

// isMeasured reports whether reply belongs to a measured request.
func isMeasured(reply []byte) bool {
	n := len(reply)
	return n > len(responsePrefix)+len(measuredSuffix) && string(reply[n-len(measuredSuffix):]) == measuredSuffix &&
		string(reply[:len(responsePrefix)]) == responsePrefix
}

// trackRequest records the arrival of another server's measured request.
func (d *Dispatcher) trackRequest(a *Account, reply []byte) {
	l, key := &d.latency, requestKey{a.name, string(reply)}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tracked[key] != nil || len(l.tracked) >= maxTrackedRequests {
		return
	}
	if l.tracked == nil {
		l.tracked = make(map[requestKey]*trackedRequest)
	}
	t := &trackedRequest{arrived: d.config.Clock.Now()}
	l.tracked[key] = t
	d.config.Clock.Arm(&t.expiry, exchange.DefaultThreshold, func(time.Time) { l.untrack(key) })
}

func (l *remoteLatency) untrack(key requestKey) *trackedRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.tracked[key]
	delete(l.tracked, key)
	return t
}

// reportResponse sends the service time to the requester's server, if reply is that of a tracked request.
func (im *importer) reportResponse(reply []byte) {
	s, d := im.source, im.source.dispatcher
	if !isMeasured(reply) {
		return
	}
	t, system := d.latency.untrack(requestKey{s.account.name, string(reply)}), d.config.Accounts.System()
	if t == nil {
		return
	}
	if d.config.Clock.Stop(&t.expiry); system == nil {
		return
	}
	now, responder := d.config.Clock.Now().UTC(), im.describeSender(s.account.name)
	took := now.Sub(t.arrived).Nanoseconds()
	document, _ := json.Marshal(latencyReport{s.account.name, string(reply), latencyMetric{ // these types always encode
		Type: latencyType, Timestamp: now, Status: statusOK.code, Responder: responder, Start: t.arrived.UTC(),
		Service: max(took-responder.RTT, 0), Total: took,
	}})
	name := bytes.TrimSuffix(reply, []byte(measuredSuffix))
	server := string(name[bytes.LastIndexByte(name, '.')+1:])
	if err := d.config.PublishMetric(system.Name(), latencyReportPrefix+server, document); err != nil {
		d.config.Log.Debugf("Service latency report for %q is not published: %v", reply, err)
	}
}

// LatencyReportSubject returns the subject in the system account for [Dispatcher.MergeLatencyReport].
func (d *Dispatcher) LatencyReportSubject() string {
	return latencyReportPrefix + strings.TrimSuffix(d.replySuffix, measuredSuffix)
}

// MergeLatencyReport takes the report of a responder's server. It ignores one whose request is over.
func (d *Dispatcher) MergeLatencyReport(document []byte) error {
	var report latencyReport
	if err := json.Unmarshal(document, &report); err != nil {
		return err
	}
	a := d.ActiveAccount(report.Account)
	if a == nil {
		return nil
	}
	d.merge(requestKey{a.name, report.Reply}, func(p *pendingMerge) bool {
		p.remote = &report.Metric
		return p.local != nil || a.responses.find([]byte(report.Reply)) != nil
	})
	return nil
}

// finishRemote ends a measured request whose response came from another server.
func (d *Dispatcher) finishRemote(r *responseMapping) {
	if d.config.Accounts.System() == nil {
		r.finish(statusOK, &RequestInfo{Account: r.exporter.name})
		return
	}
	d.merge(requestKey{r.exporter.name, r.subject}, func(p *pendingMerge) bool {
		if !r.release() {
			return false
		}
		p.local, p.took = r.latency, d.config.Clock.Now().Sub(r.latency.received).Nanoseconds()
		return true
	})
}

// merge adds one half to a measurement, unless add reports false, and publishes the metric once it has both.
func (d *Dispatcher) merge(key requestKey, add func(*pendingMerge) bool) {
	l := &d.latency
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
		d.config.Clock.Arm(&p.timeout, latencyReportTimeout, func(time.Time) { d.publishMerged(key) })
	}
	l.mu.Unlock()
	if complete {
		d.publishMerged(key)
	}
}

func (d *Dispatcher) publishMerged(key requestKey) {
	l := &d.latency
	l.mu.Lock()
	p := l.merging[key]
	delete(l.merging, key)
	l.mu.Unlock()
	if p == nil {
		return
	}
	if d.config.Clock.Stop(&p.timeout); p.local == nil {
		return
	}
	m := p.local.metric
	m.Status, m.Responder = statusOK.code, &RequestInfo{Account: key.account}
	m.Service, m.Total = p.took, p.took+m.Requestor.RTT
	if p.remote != nil && p.remote.Responder != nil {
		m.Responder, m.Service = p.remote.Responder, max(p.remote.Service, 0)
		m.System = max(p.took-m.Service-m.Responder.RTT, 0)
	}
	p.local.send(m)
}
