package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// mqttScenarios are the scenarios with MQTT 3.1.1 clients.
func mqttScenarios() []scenario {
	const idle = 10_000
	all := []scenario{
		{name: "QoS 0, 100:1 bursts", counts: delivered, streams: durable, start: mqttFanIn(100, 0, 50)},
		{name: "QoS 0, 100:1 single", counts: delivered, streams: durable, start: mqttFanIn(100, 0, 1)},
		{name: "QoS 1, 100:1", counts: delivered, streams: durable, start: mqttFanIn(100, 1, 1)},
		{name: "QoS 1, 100:1" + interval.name, counts: delivered, streams: interval, start: mqttFanIn(100, 1, 1)},
		{name: "QoS 1, 1:1", counts: delivered, streams: durable, start: mqttFanIn(1, 1, 1)},
		{name: "QoS 1, 1:1, captured", counts: delivered, streams: durable, captured: true, start: mqttCaptured(1)},
		{name: "QoS 1, 100:1, captured", counts: delivered, streams: durable, captured: true, start: mqttCaptured(100)},
		{name: "10,000 idle connections", counts: "connection", streams: durable, idle: idle, start: mqttIdle(idle)},
		{name: "subscribe among 100,000 retained", counts: "subscription", streams: durable, start: mqttRetained(100_000)},
		{name: "resume and publish" + interval.name, counts: "visit", streams: interval, start: mqttVisits(false)},
		{
			name: "resume a subscriber and publish" + interval.name, counts: "visit", streams: interval,
			start: mqttVisits(true),
		},
	}
	for i := range all {
		all[i].name, all[i].mqtt, all[i].rawOnly = "mqtt: "+all[i].name, true, true
	}
	return all
}

// An mqttAgent owns MQTT connections and the goroutines that use them.
type mqttAgent struct {
	conns    []*mqttConn
	n        atomic.Int64
	stopping chan struct{}
	running  sync.WaitGroup

	mu  sync.Mutex // guards conns and err
	err error
}

// newMQTTAgent adds an agent without connections to the load.
func newMQTTAgent(l *load) *mqttAgent {
	a := &mqttAgent{stopping: make(chan struct{})}
	l.crew, l.counted = append(l.crew, a), append(l.counted, a)
	return a
}

func (a *mqttAgent) dial(addr address, name string, buffer int) (*mqttConn, error) {
	c, err := dialMQTT(addr, name, buffer)
	if err == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.conns = append(a.conns, c)
	}
	return c, err
}

// repeat calls step in a new goroutine until it fails or the agent stops.
func (a *mqttAgent) repeat(step func() error) {
	a.running.Go(func() {
		for {
			err := step()
			select {
			case <-a.stopping:
				return
			default:
			}
			if err != nil {
				a.mu.Lock()
				defer a.mu.Unlock()
				a.err = errors.Join(a.err, err)
				return
			}
		}
	})
}

func (a *mqttAgent) count() int64 { return a.n.Load() }

func (a *mqttAgent) stop() error {
	close(a.stopping)
	for _, c := range a.conns {
		c.close()
	}
	a.running.Wait()
	return a.err
}

// mqttFanIn has publishers with a topic each, and one subscriber to all topics. In a round, each publisher writes burst
// messages at once, and at QoS 1 waits for their PUBACKs. At most two rounds are undelivered, so no server has a reason
// to drop messages.
func mqttFanIn(publishers int, qos byte, burst int) func(*load, generator) error {
	return func(l *load, _ generator) error {
		a := newMQTTAgent(l)
		subscriber, err := a.dial(l.addr, "subscriber", 256<<10)
		if err != nil {
			return err
		}
		prefix := fmt.Sprintf("bench/qos%d/", qos)
		if err := subscriber.subscribe(prefix+"+", qos); err != nil {
			return err
		}
		conns, packets := make([]*mqttConn, publishers), make([][]byte, publishers)
		for i := range conns {
			if conns[i], err = a.dial(l.addr, "publisher", 1<<10); err != nil {
				return err
			}
			for id := range burst {
				packets[i] = appendMQTTPublish(packets[i], fmt.Sprintf("%s%03d", prefix, i), qos, 0, id+1)
			}
		}
		rounds := make(chan struct{}, 2)
		a.repeat(func() error {
			select {
			case rounds <- struct{}{}:
				return publishRound(conns, packets, int(qos)*burst)
			case <-a.stopping:
				return nil
			}
		})
		a.repeat(func() error {
			if err := receiveRound(subscriber, qos, publishers*burst, &a.n); err != nil {
				return err
			}
			<-rounds
			return nil
		})
		return nil
	}
}

// mqttCaptured is mqttFanIn with QoS 1, and with a stream of one replica that listens on the topics.
func mqttCaptured(publishers int) func(*load, generator) error {
	return func(l *load, g generator) error {
		err := l.prepare(func(ctx context.Context, js jetstream.JetStream) error {
			_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.qos1.*"}})
			return err
		})
		if err != nil {
			return err
		}
		return mqttFanIn(publishers, 1, 1)(l, g)
	}
}

// publishRound writes each connection's packets, then reads acks PUBACKs from each.
func publishRound(conns []*mqttConn, packets [][]byte, acks int) error {
	for i, c := range conns {
		if err := c.send(packets[i]); err != nil {
			return err
		}
	}
	for _, c := range conns {
		if err := c.expectAll(mqttPubAck, acks); err != nil {
			return err
		}
	}
	return nil
}

// receiveRound reads and counts n messages. At QoS 1 it acknowledges them whenever its buffer is empty.
func receiveRound(c *mqttConn, qos byte, n int, count *atomic.Int64) error {
	if err := c.conn.SetDeadline(time.Now().Add(mqttTimeout)); err != nil {
		return err
	}
	var acks []byte
	for i := range n {
		body, err := c.expect(mqttPublish | qos<<1)
		if err != nil {
			return err
		}
		count.Add(1)
		if qos == 0 {
			continue
		}
		id := body[2+binary.BigEndian.Uint16(body):]
		acks = append(acks, mqttPubAck, 2, id[0], id[1])
		if c.in.Buffered() == 0 || i == n-1 {
			if err := c.send(acks); err != nil {
				return err
			}
			acks = acks[:0]
		}
	}
	return nil
}

// mqttIdle opens connections with one QoS 0 subscription each, 20 at a time.
func mqttIdle(n int) func(*load, generator) error {
	return func(l *load, _ generator) error {
		a := newMQTTAgent(l)
		errs := make([]error, 20)
		var dialing sync.WaitGroup
		for w := range errs {
			dialing.Go(func() {
				for i := w; i < n && errs[w] == nil; i += len(errs) {
					var c *mqttConn
					if c, errs[w] = a.dial(l.addr, "idle", 16); errs[w] == nil {
						errs[w] = c.subscribe(fmt.Sprintf("bench/idle/%d", i), 0)
					}
				}
			})
		}
		dialing.Wait()
		return errors.Join(errs...)
	}
}

// retainedPerFilter is how many retained messages match one subscription.
const retainedPerFilter = 10

// mqttRetained stores n retained messages, a multiple of 1,000. One client then subscribes to a filter, reads the
// retained messages that match, unsubscribes, and continues with another filter.
func mqttRetained(n int) func(*load, generator) error {
	return func(l *load, _ generator) error {
		a := newMQTTAgent(l)
		c, err := a.dial(l.addr, "subscriber", 16<<10)
		if err != nil {
			return err
		}
		if err := storeRetained(c, n); err != nil {
			return err
		}
		times, group := l.latency.recorder(), 0
		a.repeat(func() error {
			group = (group + 7919) % (n / retainedPerFilter) // a prime, so that all groups come up
			filter, began := fmt.Sprintf("bench/retained/%d/+", group), time.Now()
			if err := c.subscribe(filter, 0); err != nil {
				return err
			}
			if err := c.expectAll(mqttPublish|mqttRetain, retainedPerFilter); err != nil {
				return err
			}
			times.record(time.Since(began))
			a.n.Add(1)
			return c.unsubscribe(filter)
		})
		return nil
	}
}

// storeRetained publishes n retained messages at QoS 1, 1,000 at a time.
func storeRetained(c *mqttConn, n int) error {
	const batch = 1_000
	for first := 0; first < n; first += batch {
		var packets []byte
		for i := first; i < first+batch; i++ {
			topic := fmt.Sprintf("bench/retained/%d/%d", i/retainedPerFilter, i%retainedPerFilter)
			packets = appendMQTTPublish(packets, topic, 1, mqttRetain, i-first+1)
		}
		if err := publishRound([]*mqttConn{c}, [][]byte{packets}, batch); err != nil {
			return err
		}
	}
	return nil
}
