package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	steadyRate, steadySize = 10_000, 1 << 10
	// lightRate leaves time between two messages on a slow machine too. At steadyRate, that handles several at once.
	lightRate = 2_000
	// steadyWindow spans several of the syncs and checkpoints that a store makes in the background.
	steadyWindow = 6 * time.Second
)

// steadyScenarios measure the time from a publish to its delivery by a consumer, at a rate that both servers keep.
func steadyScenarios(prefix string) (all []scenario) {
	for _, r := range []*regime{durable, interval} {
		all = append(all, scenario{
			name: prefix + "steady 10,000/s of 1 KiB" + r.name, counts: delivered, streams: r, rawOnly: true,
			least: steadyWindow, start: steady(steadyRate),
		}, scenario{
			name: prefix + "steady 2,000/s of 1 KiB" + r.name, counts: delivered, streams: r, rawOnly: true,
			least: steadyWindow, start: steady(lightRate),
		})
	}
	return all
}

// steady has one publisher with a fixed rate, and one consumer that acknowledges each message.
func steady(rate int) func(*load, generator) error {
	return func(l *load, g generator) error {
		if err := l.makeStream(jetstream.StreamConfig{}); err != nil {
			return err
		}
		c := consumption{
			stream: streamName, way: ongoing, inbox: "_INBOX.00", shared: "steady", stamps: l.latency.recorder(),
		}
		err := l.prepare(func(ctx context.Context, js jetstream.JetStream) error {
			config := jetstream.ConsumerConfig{Durable: c.shared, AckPolicy: jetstream.AckExplicitPolicy}
			_, err := js.CreateConsumer(ctx, streamName, config)
			return err
		})
		if err != nil {
			return err
		}
		if err := l.addCounted(g.consume(l.addr.as(streamUser), c)); err != nil {
			return err
		}
		return l.add(storeAtRate(l.addr.as(streamUser), rate))
	}
}

// storeAtRate publishes to the stream without waiting, and counts the acknowledgements.
func storeAtRate(addr address, rate int) (agent, error) {
	const inbox = "_INBOX.01"
	a, err := listen(addr, subscription{subjects: []string{inbox}, sid: 1})
	if err != nil {
		return nil, fmt.Errorf("steady publisher: %w", err)
	}
	return a.spawn(func() error {
		written := make(chan error, 1)
		go func() { written <- a.writeAtRate(inbox, rate) }()
		err := a.countAcks()
		a.conn.shutdown()
		return errors.Join(err, <-written)
	}), nil
}

// writeAtRate stamps each message with the time at which it was due, and makes up for missed ticks. So a server that
// stops reading is charged for the wait.
func (a *rawAgent) writeAtRate(inbox string, rate int) error {
	pace, payload := newMetronome(rate, 0), filler(steadySize)
	first, firstStamp := pace.next, int64(nanotime())
	var line []byte
	for offset := int64(0); ; offset += pace.period {
		pace.next = first + offset
		pace.wait()
		binary.LittleEndian.PutUint64(payload, uint64(firstStamp+offset))
		line = appendPub(line[:0], streamSubject, inbox, payload)
		if err := a.conn.write(line); err != nil {
			return err
		}
	}
}

func (a *rawAgent) countAcks() error {
	acks := newFrameReader(a.conn)
	for {
		ack, err := acks.next()
		if err != nil {
			return err
		}
		if err := checkReply(ack.payload); err != nil {
			return err
		}
		a.n.Add(1)
	}
}
