package history

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// Span is the time that a ring covers.
	Span = time.Hour
	// Interval is the time between two samples.
	Interval = 10 * time.Second

	capacity = int(Span/Interval) + 1
)

// Read returns a server's samples.
var Read = admin.Define[Request, Response](admin.ConsoleHistory)

// Request asks for the samples of the last seconds.
type Request struct {
	Seconds int `json:"seconds"`
}

// Response has samples, oldest first. The last one was taken for this response.
type Response struct {
	ServerID string   `json:"server_id"`
	Samples  []Sample `json:"samples"`
}

// Traffic counts messages and their bytes, as the server has received and sent them.
type Traffic struct {
	InMsgs   int64 `json:"in_msgs"`
	OutMsgs  int64 `json:"out_msgs"`
	InBytes  int64 `json:"in_bytes"`
	OutBytes int64 `json:"out_bytes"`
}

// Plus returns the sum of both.
func (t Traffic) Plus(o Traffic) Traffic {
	return Traffic{t.InMsgs + o.InMsgs, t.OutMsgs + o.OutMsgs, t.InBytes + o.InBytes, t.OutBytes + o.OutBytes}
}

// Minus returns t without a part of it.
func (t Traffic) Minus(o Traffic) Traffic {
	return Traffic{t.InMsgs - o.InMsgs, t.OutMsgs - o.OutMsgs, t.InBytes - o.InBytes, t.OutBytes - o.OutBytes}
}

// Sample is the state of a server at one time.
type Sample struct {
	// At is the number of seconds since the ring was made.
	At float64 `json:"at"`
	// Traffic is that of clients, without the console's own sessions.
	Traffic
	// FromServers and ToServers count the messages on routes, gateways and leaf node connections.
	FromServers int64   `json:"from_servers"`
	ToServers   int64   `json:"to_servers"`
	Connections int     `json:"connections"`
	CPU         float64 `json:"cpu"` // in percent of one core
	Memory      int64   `json:"mem"`
	Stored      uint64  `json:"stored"` // bytes of JetStream
}

// Ring holds the latest samples. It is safe for concurrent use.
type Ring struct {
	clock   clock.Clock
	start   time.Time
	measure func() Sample

	mu      sync.Mutex
	samples [capacity]Sample // guarded by mu; sample n is at n % capacity
	taken   int              // guarded by mu
}

// New returns an empty ring. measure returns the present state, without its time, and may be called concurrently.
func New(clock clock.Clock, measure func() Sample) *Ring {
	return &Ring{clock: clock, start: clock.Now(), measure: measure}
}

// Record adds a sample at once and after each [Interval], until ctx ends.
func (r *Ring) Record(ctx context.Context) {
	for {
		r.add(r.present())
		if !wait.SleepOn(ctx, r.clock, Interval) {
			return
		}
	}
}

func (r *Ring) present() Sample {
	s := r.measure()
	s.At = float64(r.clock.Now().Sub(r.start).Milliseconds()) / 1000
	return s
}

func (r *Ring) add(s Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples[r.taken%capacity] = s
	r.taken++
}

// Samples returns the samples that a request asks for, oldest first, and then one of the present.
func (r *Ring) Samples(q Request) ([]Sample, error) {
	if most := int(Span.Seconds()); q.Seconds < 0 || q.Seconds > most {
		return nil, fmt.Errorf("seconds must be from 0 to %d, not %d", most, q.Seconds)
	}
	present := r.present()
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []Sample
	for n := max(r.taken-capacity, 0); n < r.taken; n++ {
		if s := r.samples[n%capacity]; s.At < present.At && s.At >= present.At-float64(q.Seconds) {
			found = append(found, s)
		}
	}
	return append(found, present), nil
}
