package delivery

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
)

// SendMetrics declares that a service publishes the latency metrics. Its messages neither start nor end a measurement:
// that would publish a metric while the service is locked for the previous one. It must precede the first message.
func (t *Target) SendMetrics() { t.sendsMetrics = true }

func (t *Target) isMetricSender() bool { return t != nil && t.sendsMetrics }

// measuredRequests holds the measured requests of an account's clients, to notice when a requester unsubscribes.
type measuredRequests struct {
	observe sync.Once

	mu      sync.Mutex
	pending map[*responseMapping]*clock.Timer // armed when the requester has unsubscribed
}

func (mr *measuredRequests) add(r *responseMapping) {
	mr.observe.Do(func() { r.requester.interest.Observe(mr.interestChanged) })
	mr.mu.Lock()
	defer mr.mu.Unlock()
	if mr.pending == nil {
		mr.pending = make(map[*responseMapping]*clock.Timer)
	}
	mr.pending[r] = new(clock.Timer)
}

func (mr *measuredRequests) remove(r *responseMapping) {
	mr.mu.Lock()
	defer mr.mu.Unlock()
	delete(mr.pending, r)
}

// interestChanged ends the requests that have lost their requester. It does so on the timer wheel, because an
// observer of interest must not publish.
func (mr *measuredRequests) interestChanged(c sublist.Change[*Subscription]) {
	if !c.Removed {
		return
	}
	mr.mu.Lock()
	defer mr.mu.Unlock()
	for r, abandon := range mr.pending {
		if subject.Matches(c.Entry.subject, r.reply) && !r.requester.interest.HasInterest(r.reply) {
			r.dispatcher.config.Clock.Arm(abandon, 0, func(time.Time) { r.finish(latency.RequesterGone, nil) })
		}
	}
}

// LatencyReportSubject returns the subject in the system account for [Dispatcher.MergeLatencyReport].
func (d *Dispatcher) LatencyReportSubject() string { return d.latency.ReportSubject() }

// MergeLatencyReport takes the report of a responder's server. It ignores one whose request is over.
func (d *Dispatcher) MergeLatencyReport(document []byte) error {
	var report latency.Report
	if err := json.Unmarshal(document, &report); err != nil {
		return err
	}
	if a := d.ActiveAccount(report.Account); a != nil {
		d.latency.Merge(&report, func() bool { return a.responses.find([]byte(report.Reply)) != nil })
	}
	return nil
}
