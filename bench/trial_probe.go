package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// probeRate is the number of messages per second whose time from publish to consume is measured.
	probeRate = 200
	// lateLimit is how long the last messages of a measurement may take. Later ones count as this late.
	lateLimit = 5 * time.Second
	// bulkUser belongs to the account of the bulk load.
	bulkUser = "bulk"
	// bulkStreamBytes is the limit of each of that account's streams.
	bulkStreamBytes = 32 << 20
	// pairRate is the number of messages per second that all pairs of a publisher and a subscriber exchange.
	pairRate = 10_000
)

// twoAccounts puts a trial's own clients into one account, and bulkUser into another.
const twoAccounts = `accounts {
  PROBE { jetstream: enabled, users: [{user: probe, password: "` + benchPassword + `"}] }
  BULK { jetstream: enabled, users: [{user: ` + bulkUser + `, password: "` + benchPassword + `"}] }
}
no_auth_user: probe
`

// bulkLoad is one connection for each of some replicated streams.
type bulkLoad struct {
	size     int  // of a message
	inFlight int  // messages of a connection that may wait for their acks; 0 if it does not ask for acks
	inBursts bool // it waits for all of those acks before it sends more
}

// probeTrials are those that measure the latency of a light load at a fixed rate.
func probeTrials() []trial {
	bursts := bulkLoad{size: 512, inFlight: 5_000, inBursts: true}
	return []trial{
		{size: 4, config: twoAccounts, run: bulkLoad{size: 4 << 10, inFlight: 1_000}.probeBeside, rows: []target{
			{name: "probe beside acknowledged bulk: median"},
			{name: "probe beside acknowledged bulk: p99", aim: 0.5},
			{name: "probe beside acknowledged bulk: bulk rate", unit: perSecond, higher: true},
		}},
		{size: 1, config: twoAccounts, run: bursts.probeBeside, rows: []target{
			{name: "probe beside bursts: median"},
			{name: "probe beside bursts: p99", floor: 2.2, aim: 1.2},
			{name: "probe beside bursts: bulk rate", unit: perSecond, higher: true},
		}},
		{size: 16, config: twoAccounts, run: bulkLoad{size: 16 << 10}.probeBeside, rows: []target{
			{name: "probe beside a flood: median", floor: 1, aim: 0.2},
			{name: "probe beside a flood: p99"},
			{name: "probe beside a flood: bulk rate", unit: perSecond, higher: true},
		}},
		{config: twoAccounts, run: probeAlone, rows: []target{
			{name: "probe alone: median", floor: 1.4, aim: 0.8}, {name: "probe alone: p99"},
		}},
		{size: 200, run: publishInPairs, rows: []target{
			{name: "many connections: median"}, {name: "many connections: p99", floor: 1.2, aim: 0.6},
		}},
	}
}

// A stopwatch measures messages from the time at which each was due.
type stopwatch struct {
	latency
	mu       sync.Mutex
	recorder *recorder // guarded by mu
	from     int64     // messages that were due earlier are the warm-up; guarded by mu
	arrived  int       // of the others; guarded by mu
}

func (w *stopwatch) receive(payload []byte) {
	due, now := int64(binary.LittleEndian.Uint64(payload)), monotonic()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.recorder != nil && due >= w.from {
		w.recorder.record(time.Duration(now - due))
		w.arrived++
	}
}

// run sends messages at a rate for half the window and then for twice the window, which is measured. It makes up for
// missed ticks. It returns the median and the p99 in milliseconds.
func (w *stopwatch) run(c *clusterSite, rate int, send func(i int, payload []byte) error) ([]float64, error) {
	pace, payload := newMetronome(rate, 0), filler(128)
	warmup := int(c.window.Seconds() / 2 * float64(rate))
	measured := max(4*warmup, 1)
	start := pace.next
	w.begin()
	w.mu.Lock()
	w.recorder = w.latency.recorder()
	w.from = start + int64(warmup)*pace.period
	w.mu.Unlock()
	for i := range warmup + measured {
		pace.next = start + int64(i)*pace.period
		binary.LittleEndian.PutUint64(payload, uint64(pace.next))
		pace.wait()
		if err := send(i, payload); err != nil {
			return nil, err
		}
	}
	missing := func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return measured - w.arrived
	}
	for end := time.Now().Add(lateLimit); missing() > 0 && time.Now().Before(end); {
		if err := pause(c.ctx, probeInterval); err != nil {
			return nil, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for range measured - w.arrived {
		w.recorder.record(lateLimit)
	}
	w.end()
	p50, p99, _ := w.quantiles()
	return []float64{p50 / 1000, p99 / 1000}, nil
}

// prepareProbe creates the probe's stream and consumer, and returns what measures their latency.
func (c *clusterSite) prepareProbe() (measure func() ([]float64, error), err error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	readers, err := c.addClients(1)
	if err != nil {
		return nil, err
	}
	consumer, err := readers[0].js.CreateConsumer(c.ctx, streamName, jetstream.ConsumerConfig{Durable: "probe"})
	if err != nil {
		return nil, err
	}
	return func() ([]float64, error) {
		watch := new(stopwatch)
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			watch.receive(m.Data())
			_ = m.Ack() // fails only when the trial has ended
		})
		if err != nil {
			return nil, err
		}
		defer consuming.Stop()
		return watch.run(c, probeRate, func(_ int, payload []byte) error {
			return c.conn.PublishRequest(streamSubject, c.conn.NewRespInbox(), payload)
		})
	}, nil
}

func probeAlone(c *clusterSite) ([]float64, error) {
	measure, err := c.prepareProbe()
	if err != nil {
		return nil, err
	}
	return measure()
}

// probeBeside returns the probe's figures beside the load, and the rate at which the load's messages were stored.
func (b bulkLoad) probeBeside(c *clusterSite) ([]float64, error) {
	measure, err := c.prepareProbe()
	if err != nil {
		return nil, err
	}
	clients := make([]jetstream.JetStream, c.size)
	defer func() {
		for _, js := range clients {
			if js != nil {
				js.Conn().Close()
			}
		}
	}()
	err = atOnce(c.size, func(i int) (err error) {
		clients[i], err = b.connect(c, i)
		return err
	})()
	if err != nil {
		return nil, err
	}
	var publishing sync.WaitGroup
	var stopping atomic.Bool
	for i, js := range clients {
		publishing.Go(func() { b.publish(js, bulkName(i), &stopping) })
	}
	start := time.Now()
	var figures []float64
	err = awaitBulk(c)
	if err == nil {
		figures, err = measure()
	}
	stored, errStored := bulkStored(c)
	rate := stored / time.Since(start).Seconds()
	stopping.Store(true)
	for _, s := range c.cluster.servers { // a publisher may be blocked in a write
		s.stop()
	}
	publishing.Wait()
	return append(figures, rate), cmp.Or(err, errStored)
}

// awaitBulk waits until some of the load is stored, so that the probe is measured beside it.
func awaitBulk(c *clusterSite) error {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		stored, err := bulkStored(c)
		if err != nil || stored > 0 {
			return err
		}
		if err := pause(c.ctx, probeInterval); err != nil {
			return err
		}
	}
	return errors.New("no message of the bulk load was stored within a minute")
}

func bulkName(i int) string { return fmt.Sprint("BULK", i) }

// connect creates a stream, and returns a connection to one of the servers in turn.
func (b bulkLoad) connect(c *clusterSite, i int) (jetstream.JetStream, error) {
	conn, err := nats.Connect("nats://"+c.cluster.servers[i%replicas].addr.String(),
		nats.UserInfo(bulkUser, benchPassword), nats.NoReconnect())
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn, jetstream.WithPublishAsyncMaxPending(max(b.inFlight, 1)))
	if err == nil {
		_, err = createReplicated(c.ctx, js, jetstream.StreamConfig{Name: bulkName(i), MaxBytes: bulkStreamBytes})
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return js, nil
}

// publish sends messages until it is stopped or disconnected. A server may refuse or drop some.
func (b bulkLoad) publish(js jetstream.JetStream, subject string, stopping *atomic.Bool) {
	payload := filler(b.size)
	for err := error(nil); !stopping.Load() && !errors.Is(err, nats.ErrConnectionClosed); {
		switch {
		case b.inBursts:
			err = b.publishBurst(js, subject, payload, stopping)
		case b.inFlight > 0:
			_, err = js.PublishAsync(subject, payload)
		default:
			err = js.Conn().Publish(subject, payload)
		}
	}
}

// publishBurst sends inFlight messages, and waits for their acks for at most lateLimit.
func (b bulkLoad) publishBurst(js jetstream.JetStream, subject string, payload []byte, stopping *atomic.Bool) error {
	for i := 0; i < b.inFlight && !stopping.Load(); i++ {
		if _, err := js.PublishAsync(subject, payload); err != nil {
			return err
		}
	}
	complete := js.PublishAsyncComplete()
	for end := time.Now().Add(lateLimit); !stopping.Load() && time.Now().Before(end); {
		select {
		case <-complete:
			return nil
		case <-time.After(probeInterval):
		}
	}
	return nil
}

// bulkStored returns how many messages the bulk streams have stored so far, on the first server.
func bulkStored(c *clusterSite) (sum float64, err error) {
	var report struct {
		Accounts []struct {
			Name    string
			Streams []struct{ State jetstream.StreamState } `json:"stream_detail"`
		} `json:"account_details"`
	}
	err = readMonitor(c.cluster.servers[0], "/jsz?acc=BULK&streams=true", &report)
	for _, account := range report.Accounts {
		for _, s := range account.Streams {
			sum += float64(s.State.LastSeq)
		}
	}
	return sum, cmp.Or(err, context.Cause(c.ctx))
}

// publishInPairs measures plain messages between the connections of one server. Half of them publish, in turn, and each
// of the others receives from one.
func publishInPairs(c *clusterSite) ([]float64, error) {
	if err := c.connectTo(0); err != nil {
		return nil, err
	}
	pairs := max(c.size/2, 1)
	clients, err := c.addClients(2 * pairs)
	if err != nil {
		return nil, err
	}
	watch, subjects := new(stopwatch), numbered("bench.pair.%d", pairs)
	for i, client := range clients[pairs:] {
		_, err := client.conn.Subscribe(subjects[i], func(m *nats.Msg) { watch.receive(m.Data) })
		if err := cmp.Or(err, client.conn.Flush()); err != nil {
			return nil, err
		}
	}
	return watch.run(c, pairRate, func(i int, payload []byte) error {
		return clients[i%pairs].conn.Publish(subjects[i%pairs], payload)
	})
}
