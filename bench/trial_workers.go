package main

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	workerConsumer = "workers"
	// workerTimeout is how long a call may take in a rolling restart.
	workerTimeout = 2 * time.Second
)

// workerTrials are those in which workers take one job at a time from a consumer.
func workerTrials() []trial {
	return []trial{
		{size: 32, roundTrip: 20 * time.Millisecond, run: workersOnOneConnection, rows: []target{
			{name: "20 ms round trip: workers on one connection", unit: perSecond, higher: true, floor: 0.7, aim: 1.2},
		}},
		{size: 8, run: rollingRestart, rows: []target{
			{name: "rolling restart: failed calls", unit: occurrences, floor: 1},
			{name: "rolling restart: redeliveries after an ack", unit: occurrences, floor: 1},
		}},
	}
}

// addWorkerConsumer creates the stream and the consumer of the workers.
func (c *clusterSite) addWorkerConsumer(ackWait time.Duration) (jetstream.Consumer, error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	return c.js.CreateConsumer(c.ctx, streamName, jetstream.ConsumerConfig{Durable: workerConsumer, AckWait: ackWait})
}

// workersOnOneConnection measures the jobs per second of workers that share a connection.
func workersOnOneConnection(c *clusterSite) ([]float64, error) {
	const jobsEach = 40
	consumer, err := c.addWorkerConsumer(trialLimit)
	if err != nil {
		return nil, err
	}
	if err := c.storeAsync(c.size*jobsEach, 128, streamSubject); err != nil {
		return nil, err
	}
	work := oneByOne(jobsEach, func(int) error {
		m, err := consumer.Next()
		if err != nil {
			return err
		}
		return m.Ack()
	})
	took, err := timed(atOnce(c.size, func(int) error { return work() }))
	return []float64{float64(c.size*jobsEach) / took * 1000}, err
}

// rollingRestart counts what publishers and workers notice while each server restarts through lame duck mode.
func rollingRestart(c *clusterSite) ([]float64, error) {
	if _, err := c.addWorkerConsumer(c.window); err != nil {
		return nil, err
	}
	var l restartLoad
	for i, s := range c.cluster.servers {
		if err := c.connectTo((i + 1) % replicas); err != nil {
			return nil, err
		}
		if err := l.restart(c, s); err != nil {
			return nil, err
		}
	}
	return []float64{float64(l.failed.Load()), float64(l.redelivered.Load())}, nil
}

// restartLoad is the publishers and workers of a rolling restart.
type restartLoad struct {
	failed, redelivered atomic.Int64
	acked               sync.Map // its keys are stream sequences
}

// restart restarts one server under the load.
func (l *restartLoad) restart(c *clusterSite, s *server) error {
	var consumer jetstream.Consumer
	err := c.retryRequest(func(ctx context.Context) (err error) {
		consumer, err = c.js.Consumer(ctx, streamName, workerConsumer)
		return err
	})
	if err != nil {
		return err
	}
	stopPublishers := l.repeat(c, 5*time.Millisecond, func() error {
		ctx, cancel := context.WithTimeout(c.ctx, workerTimeout)
		defer cancel()
		_, err := c.js.Publish(ctx, streamSubject, []byte("job"))
		return err
	})
	defer stopPublishers() // last, so that no worker waits for a job in vain
	stopWorkers := l.repeat(c, time.Millisecond, func() error { return l.work(consumer) })
	defer stopWorkers()
	if err := pause(c.ctx, c.window/2); err != nil {
		return err
	}
	s.end(syscall.SIGUSR2)
	if err := s.launch(c.ctx); err != nil {
		return err
	}
	return cmp.Or(c.awaitHealth(), pause(c.ctx, 2*c.window))
}

// repeat makes a call again and again on c.size goroutines, and counts its failures.
func (l *restartLoad) repeat(c *clusterSite, interval time.Duration, call func() error) (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var callers sync.WaitGroup
	for range c.size {
		callers.Go(func() {
			for pause(ctx, interval) == nil {
				if call() != nil {
					l.failed.Add(1)
					_ = pause(ctx, 100*time.Millisecond) // the loop notices the end
				}
			}
		})
	}
	return func() {
		cancel()
		callers.Wait()
	}
}

func (l *restartLoad) work(consumer jetstream.Consumer) error {
	m, err := consumer.Next(jetstream.FetchMaxWait(workerTimeout))
	if err != nil {
		return err
	}
	metadata, err := m.Metadata()
	if err != nil {
		return err
	}
	_, again := l.acked.Swap(metadata.Sequence.Stream, nil)
	if again {
		l.redelivered.Add(1)
	}
	return m.Ack()
}
