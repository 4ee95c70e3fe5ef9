package latency

import (
	"encoding/json"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
)

// Measurement tracks the latency of one request to an exported service.
type Measurement struct {
	tracker  *Tracker
	account  string // of the service, in which the metric is published
	subject  string
	received time.Time
	metric   metric
}

const metricType = "io.nats.server.metric.v1.service_latency"

// metric is the published document. Durations are nanoseconds.
type metric struct {
	Type        string            `json:"type"`
	ID          string            `json:"id"`
	Timestamp   time.Time         `json:"timestamp"`
	Status      int               `json:"status"`
	Description string            `json:"description,omitempty"`
	Requestor   *requestinfo.Info `json:"requestor,omitempty"`
	Responder   *requestinfo.Info `json:"responder,omitempty"`
	Header      msgtrace.Headers  `json:"header,omitempty"`
	Start       time.Time         `json:"start"`
	Service     int64             `json:"service"`
	System      int64             `json:"system"`
	Total       int64             `json:"total"`
}

// Status is the outcome of a request.
type Status struct {
	code        int
	description string
}

// The outcomes.
var (
	OK             = Status{200, ""}
	NoReply        = Status{400, "Bad Request"}
	RequesterGone  = Status{408, "Request Timeout"}
	NoResponders   = Status{503, "Service Unavailable"}
	ServiceTimeout = Status{504, "Service Timeout"}
)

// Start begins to measure a request with a header block to a service in an account. It returns nil if the request is
// not sampled. config is nil for a service without metrics.
func (l *Tracker) Start(
	account string, config *exchange.Latency, block []byte, requester *requestinfo.Info,
) *Measurement {
	if config == nil {
		return nil
	}
	cause, ok := msgtrace.SampleLatency(config, block)
	if !ok {
		return nil
	}
	now := l.config.Clock.Now().UTC()
	return &Measurement{
		tracker: l, account: account, subject: config.Subject, received: now,
		metric: metric{
			Type: metricType, Requestor: requester, Header: cause, Start: now.Add(-time.Duration(requester.RTT)),
		},
	}
}

// Publish sends the metric. responder is nil if there was no response. It does nothing on a nil measurement.
func (ms *Measurement) Publish(status Status, responder *requestinfo.Info) {
	if ms == nil {
		return
	}
	m := ms.metric
	m.Status, m.Description = status.code, status.description
	m.Responder = responder
	if responder != nil {
		took := ms.tracker.config.Clock.Now().Sub(ms.received).Nanoseconds()
		m.Service = max(took-responder.RTT, 0)
		m.Total = took + m.Requestor.RTT
	}
	ms.send(m)
}

func (ms *Measurement) send(m metric) {
	config := &ms.tracker.config
	m.ID, m.Timestamp = nuid.Next(), config.Clock.Now().UTC()
	document, err := json.Marshal(&m)
	if err != nil {
		config.Log.Errorf("Error encoding a service latency metric: %v", err)
		return
	}
	if err := config.Publish(ms.account, ms.subject, document); err != nil {
		config.Log.Debugf("Service latency metric for %q is not published: %v", ms.subject, err)
	}
}
