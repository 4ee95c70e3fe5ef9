package delivery

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/core/msgtrace"
)

// measurement tracks the latency of one request to an exported service.
type measurement struct {
	dispatcher *Dispatcher
	account    string // in which the metric is published
	subject    string
	received   time.Time
	metric     latencyMetric
	abandon    clock.Timer // armed when the requester has unsubscribed
}

const latencyType = "io.nats.server.metric.v1.service_latency"

// latencyMetric is the published document. Durations are nanoseconds.
type latencyMetric struct {
	Type        string           `json:"type"`
	ID          string           `json:"id"`
	Timestamp   time.Time        `json:"timestamp"`
	Status      int              `json:"status"`
	Description string           `json:"description,omitempty"`
	Requestor   *RequestInfo     `json:"requestor,omitempty"`
	Responder   *RequestInfo     `json:"responder,omitempty"`
	Header      msgtrace.Headers `json:"header,omitempty"`
	Start       time.Time        `json:"start"`
	Service     int64            `json:"service"`
	System      int64            `json:"system"`
	Total       int64            `json:"total"`
}

// latencyStatus is the outcome of a request.
type latencyStatus struct {
	code        int
	description string
}

var (
	statusOK             = latencyStatus{200, ""}
	statusNoReply        = latencyStatus{400, "Bad Request"}
	statusRequesterGone  = latencyStatus{408, "Request Timeout"}
	statusNoResponders   = latencyStatus{503, "Service Unavailable"}
	statusServiceTimeout = latencyStatus{504, "Service Timeout"}
)

// SendMetrics declares that a service publishes the latency metrics. Its messages neither start nor end a measurement:
// that would publish a metric while the service is locked for the previous one. It must precede the first message.
func (t *Target) SendMetrics() { t.sendsMetrics = true }

func (t *Target) isMetricSender() bool { return t != nil && t.sendsMetrics }

// startMeasurement returns nil if the request m is not sampled.
func (d *Dispatcher) startMeasurement(r *serviceRoute, m *Message, requester *RequestInfo) *measurement {
	config := r.service.Export.Latency
	if config == nil {
		return nil
	}
	cause, ok := msgtrace.SampleLatency(config, m.Header())
	if !ok {
		return nil
	}
	now := d.config.Clock.Now().UTC()
	return &measurement{
		dispatcher: d, account: r.service.exporter.name, subject: config.Subject, received: now,
		metric: latencyMetric{
			Type: latencyType, Requestor: requester, Header: cause,
			Start: now.Add(-time.Duration(requester.RTT)),
		},
	}
}

// publish sends the metric. responder is nil if there was no response. It does nothing on a nil measurement.
func (ms *measurement) publish(status latencyStatus, responder *RequestInfo) {
	if ms == nil {
		return
	}
	m := ms.metric
	m.Status, m.Description, m.Responder = status.code, status.description, responder
	if responder != nil {
		took := ms.dispatcher.config.Clock.Now().Sub(ms.received).Nanoseconds()
		m.Service = max(took-responder.RTT, 0)
		m.Total = took + m.Requestor.RTT
	}
	ms.send(m)
}

func (ms *measurement) send(m latencyMetric) {
	config := &ms.dispatcher.config
	m.ID, m.Timestamp = nuid.Next(), config.Clock.Now().UTC()
	document, err := json.Marshal(&m)
	if err != nil {
		config.Log.Errorf("Error encoding a service latency metric: %v", err)
		return
	}
	if err := config.PublishMetric(ms.account, ms.subject, document); err != nil {
		config.Log.Debugf("Service latency metric for %q is not published: %v", ms.subject, err)
	}
}

// measuredRequests holds the measured requests of an account's clients, to notice when a requester unsubscribes.
type measuredRequests struct {
	observe sync.Once

	mu      sync.Mutex
	pending map[*responseMapping]struct{}
}

func (mr *measuredRequests) add(r *responseMapping) {
	mr.observe.Do(func() { r.requester.interest.Observe(mr.interestChanged) })
	mr.mu.Lock()
	defer mr.mu.Unlock()
	if mr.pending == nil {
		mr.pending = make(map[*responseMapping]struct{})
	}
	mr.pending[r] = struct{}{}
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
	for r := range mr.pending {
		if subject.Matches(c.Entry.subject, r.reply) && !r.requester.interest.HasInterest(r.reply) {
			r.dispatcher.config.Clock.Arm(&r.latency.abandon, 0, func(time.Time) { r.finish(statusRequesterGone, nil) })
		}
	}
}
