package webhooks

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/monitor"
)

// maxLag is the lag from which an endpoint is behind. The alert rule has it too.
const maxLag = 5 * time.Minute

// tally is what an endpoint has done on this server.
type tally struct {
	requests  map[string]uint64 // by the label of their result
	exhausted uint64
	// The latest request that has failed did so at failedAt, and the latest other one ended at acceptedAt.
	failure              string
	failedAt, acceptedAt time.Time
	// The latest message was stored at storedAt, and pulled at pulledAt.
	storedAt, pulledAt time.Time
}

// counts is a tally that is safe for concurrent use.
type counts struct {
	mu    sync.Mutex
	tally tally
}

func (c *counts) noteRequest(r result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tally.requests == nil {
		c.tally.requests = make(map[string]uint64)
	}
	c.tally.requests[r.label]++
	if r.outcome == accepted {
		c.tally.acceptedAt = time.Now()
		return
	}
	c.tally.failure = r.reason
	c.tally.failedAt = time.Now()
}

func (c *counts) noteExhausted() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally.exhausted++
}

func (c *counts) noteDelivery(storedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally.storedAt, c.tally.pulledAt = storedAt, time.Now()
}

// status is a snapshot of an endpoint.
type status struct {
	tally
	consumerState
	outage string
}

func (e *endpoint) status() status {
	s := status{consumerState: e.watcher.current(), outage: e.breaker.admission().cause}
	e.counts.mu.Lock()
	defer e.counts.mu.Unlock()
	s.tally = e.counts.tally
	s.requests = maps.Clone(s.requests)
	return s
}

// lag is a lower bound of how long messages wait. The ack floor shows a message that is stuck, and the age of the
// latest message a slow receiver.
func (s status) lag() time.Duration {
	if s.backlog == 0 {
		return 0
	}
	lag := time.Since(s.floorSince)
	if s.pulledAt.After(s.emptyAt) {
		lag = max(lag, s.pulledAt.Sub(s.storedAt))
	}
	return lag
}

// waiting returns since when nothing has moved although it should, and the error that is to blame.
func (s status) waiting() (since time.Time, reason string) {
	switch {
	case s.problem != nil:
		return s.problemSince, s.problem.Error()
	case s.backlog == 0:
		return time.Time{}, ""
	case s.paused:
		return s.movedAt, "the consumer is paused"
	case s.outage != "":
		return s.movedAt, s.outage
	case s.acceptedAt.After(s.movedAt) && s.acceptedAt.After(s.failedAt):
		return s.acceptedAt, ""
	}
	// Other servers share the consumer, so only its next info shows whether they have had more success.
	isFailing := s.failedAt.After(s.acceptedAt) && s.failedAt.After(s.emptyAt)
	if isFailing && s.readAt.After(s.movedAt) {
		return s.movedAt, s.failure
	}
	return s.movedAt, ""
}

func (s *service) transfers() (all []monitor.Transfer) {
	for _, e := range *s.endpoints.Load() {
		now := e.status()
		since, reason := now.waiting()
		all = append(all, monitor.Transfer{
			Kind: "webhook", Account: e.account, Stream: e.stream, Name: e.name,
			Backlog: now.backlog, Missed: now.missed, WaitingSince: since, LastError: reason,
		})
	}
	return all
}

func (s *service) metrics() (all []module.Metric) {
	for _, e := range *s.endpoints.Load() {
		now, labels := e.status(), map[string]string{"endpoint": e.name}
		up := 0.0
		if now.problem == nil && !now.paused && now.outage == "" {
			up = 1
		}
		all = append(all,
			module.Metric{Name: "up", Labels: labels, Value: up,
				Help: "1 unless the receiver is down, or the consumer is paused or cannot be used."},
			module.Metric{Name: "backlog_messages", Labels: labels, Value: float64(now.backlog),
				Help: "Messages of the consumer that are not acknowledged yet."},
			module.Metric{Name: "lag_seconds", Labels: labels, Value: now.lag().Seconds(),
				Help: "How long messages have been waiting, at least."},
			module.Metric{Name: "exhausted_total", Labels: labels, Value: float64(now.exhausted), Counter: true,
				Help: "Messages whose last delivery has failed."})
		for label, count := range now.requests {
			all = append(all, module.Metric{
				Name: "requests_total", Labels: map[string]string{"endpoint": e.name, "result": label},
				Value: float64(count), Counter: true, Help: "Requests, by status code or kind of error.",
			})
		}
	}
	return all
}

// receiverOutage returns why the receiver takes no messages, or "". One that accepts connections and then stays silent
// does not open the breaker, since a single message may be the cause.
func (s status) receiverOutage() string {
	_, reason := s.waiting()
	switch {
	case s.problem != nil, s.paused:
		return ""
	case reason == timeoutReason:
		return reason
	}
	return s.outage
}

func (s *service) receivers() (all []module.Finding) {
	for _, e := range *s.endpoints.Load() {
		now, f := e.status(), module.Finding{Name: e.name}
		if cause := now.receiverOutage(); cause != "" {
			f.Summary = fmt.Sprintf("is down, with a backlog of %d: %s", now.backlog, cause)
			f.Advice = "Check the receiver. Delivery goes on by itself when it is back."
		}
		all = append(all, f)
	}
	return all
}

func (s *service) findings(context.Context) (all []module.Finding) {
	for _, e := range *s.endpoints.Load() {
		now, f := e.status(), module.Finding{Name: e.name}
		lastError := ""
		if now.failure != "" {
			lastError = " (last error: " + now.failure + ", at " + now.failedAt.UTC().Format(time.RFC3339) + ")"
		}
		switch {
		case now.problem != nil:
			f.Summary = now.problem.Error()
			f.Advice = "Delivery starts by itself once the consumer can be used."
		case now.paused:
			f.Summary = "has a paused consumer" + lastError
			f.Advice = fmt.Sprintf("To go on, run: nats consumer resume %s %s", e.stream, e.consumer)
		case now.receiverOutage() != "":
			continue // receivers lists it
		case now.lag() >= maxLag:
			f.Summary = fmt.Sprintf("is %v behind, with a backlog of %d%s",
				now.lag().Round(time.Second), now.backlog, lastError)
			f.Advice = "Check the receiver. If it is merely slow, raise the endpoint's concurrency."
		default:
			continue
		}
		all = append(all, f)
	}
	return all
}
