package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/cmd/commands/connect"
)

// role is a group of clients that do the same work.
type role struct {
	name    string // of the samples; empty for a role that is not measured
	clients int
	// messages is the total for all clients of the role.
	messages int
	// begin prepares one client and returns its work, which starts when all are ready. share is its part of the
	// messages.
	begin func(nc *nats.Conn, share int) (work, error)
}

// work is the job of one client. It records into m, and stops early if ctx ends.
type work func(ctx context.Context, m *meter) error

// meter records the results of one client. Only that client uses it.
type meter struct {
	sample sample
	bar    *progress
}

func (m *meter) count(messages, bytes int) {
	m.sample.messages += int64(messages)
	m.sample.bytes += int64(bytes)
	m.bar.add(messages)
}

// latency records the latency of a message.
func (m *meter) latency(d time.Duration) {
	if m.sample.latencies == nil {
		m.sample.latencies = newHistogram()
	}
	d = min(max(d, 0), maxLatency)
	_ = m.sample.latencies.RecordValue(int64(d)) // d is in the range
}

// maxLatency is the histogram's upper bound. Longer latencies are clamped to it.
const maxLatency = time.Minute

func newHistogram() *hdrhistogram.Histogram {
	const digits = 3
	return hdrhistogram.New(1, int64(maxLatency), digits)
}

// perform runs the clients of all roles concurrently, and returns a sample for each measured one. The first failure
// cancels the others.
func perform(ctx context.Context, dialer *connect.Dialer, roles []role, bar *progress) ([]sample, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var clients []*client
	defer func() {
		for _, c := range clients {
			c.nc.Close()
		}
	}()
	for _, r := range roles {
		for i := range r.clients {
			c, err := newClient(dialer, r, i, bar, cancel)
			if err != nil {
				return nil, err
			}
			clients = append(clients, c)
		}
		if r.name != "" {
			bar.expect(r.messages)
		}
	}
	// Wait only for the measured clients. Responders run until they are canceled.
	var measured, answering sync.WaitGroup
	for _, c := range clients {
		group := &measured
		if c.meter.sample.role == "" {
			group = &answering
		}
		group.Go(func() {
			c.meter.sample.began = time.Now()
			if err := c.work(ctx, c.meter); err != nil {
				cancel(err)
			}
			c.meter.sample.ended = time.Now()
		})
	}
	bar.start()
	measured.Wait()
	err := context.Cause(ctx)
	cancel(errFinished)
	answering.Wait()
	var samples []sample
	for _, c := range clients {
		if s := c.meter.sample; s.role != "" {
			samples = append(samples, s)
		}
	}
	return samples, err
}

// errFinished stops the responders.
var errFinished = errors.New("finished")

// client is one connection with its work.
type client struct {
	nc    *nats.Conn
	work  work
	meter *meter
}

func newClient(
	dialer *connect.Dialer, r role, number int, bar *progress, fail context.CancelCauseFunc,
) (*client, error) {
	nc, err := dialer.DialAnyDomain("trellis bench",
		nats.NoReconnect(),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { fail(err) }),
		nats.ClosedHandler(func(nc *nats.Conn) {
			if err := nc.LastError(); err != nil {
				fail(fmt.Errorf("the connection was closed: %w", err))
			}
		}))
	if err != nil {
		return nil, err
	}
	share := r.messages / r.clients
	if number < r.messages%r.clients {
		share++
	}
	w, err := r.begin(nc, share)
	if err == nil {
		err = nc.Flush()
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return &client{nc: nc, work: w, meter: &meter{sample: sample{role: r.name, client: number + 1}, bar: bar}}, nil
}
