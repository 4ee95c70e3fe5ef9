package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// In the flood, each stream has a publisher that waits for nothing.
const (
	floodLimit    = 256 << 20
	floodStreams  = 16
	floodPayload  = 16 << 10
	floodMessages = 1 << 30 / floodStreams / floodPayload // of each publisher

	sampleInterval = 5 * time.Millisecond
)

// peakInFlood returns the highest private memory of a server, as a part of its limit. It fails if a message is lost.
func (s memorySuite) peakInFlood(ctx context.Context, servers int) (float64, error) {
	p := s.program
	p.open, p.streams = true, &keeping{sync: "always"}
	p.more = fmt.Appendf(nil, "budgets { server_memory: %d }\n", floodLimit)
	var t topology
	if servers > 1 {
		t = cluster(servers)
	}
	d, err := deploy(ctx, t, servers, p, s.dir)
	if err != nil {
		return 0, err
	}
	defer d.stop()
	var floods []*streamFlood
	for i := range floodStreams {
		f, err := openStreamFlood(ctx, d.servers[i%servers].addr, fmt.Sprint("FLOOD", i), servers)
		if err != nil {
			return 0, fmt.Errorf("%w\n%s", err, d.logTail())
		}
		defer f.client.conn.Close()
		floods = append(floods, f)
	}
	peak, err := d.peakPrivateDuring(atOnce(len(floods), func(i int) error {
		return floods[i].run(ctx, s.scaled(floodMessages))
	}))
	if err != nil {
		return 0, fmt.Errorf("%w\n%s", err, d.logTail())
	}
	return peak / floodLimit, nil
}

// peakPrivateDuring samples the private memory of each server, and returns the highest in bytes.
func (d *deployment) peakPrivateDuring(work func() error) (peak float64, err error) {
	done := make(chan error, 1)
	go func() { done <- work() }()
	samples := time.NewTicker(sampleInterval)
	defer samples.Stop()
	for {
		for _, s := range d.servers {
			_, private, failure := residentMemory(s.pid)
			peak = max(peak, private)
			if err == nil {
				err = failure
			}
		}
		select {
		case failure := <-done:
			return peak, errors.Join(failure, err)
		case <-samples.C:
		}
	}
}

// A streamFlood is one stream and its publisher. The stream's name is its subject.
type streamFlood struct {
	client *natsAgent
	js     jetstream.JetStream
	name   string
}

func openStreamFlood(ctx context.Context, addr address, name string, copies int) (*streamFlood, error) {
	client, err := dialNats(addr)
	if err != nil {
		return nil, err
	}
	f := &streamFlood{client: client, name: name}
	f.js, err = jetstream.New(client.conn)
	switch config := (jetstream.StreamConfig{Name: name}); {
	case err != nil:
	case copies > 1:
		_, err = createReplicated(ctx, f.js, config)
	default:
		_, err = f.js.CreateStream(ctx, config)
	}
	if err == nil { // the publisher's server then knows of the stream
		_, err = f.js.Publish(ctx, name, nil, jetstream.WithRetryAttempts(20))
	}
	if err != nil {
		client.conn.Close()
		return nil, err
	}
	return f, nil
}

func (f *streamFlood) run(ctx context.Context, messages int) error {
	payload := make([]byte, floodPayload)
	err := oneByOne(messages, func(int) error { return f.client.conn.Publish(f.name, payload) })()
	if err != nil {
		return err
	}
	last, err := f.js.Publish(ctx, f.name, nil)
	if err == nil && last.Sequence != uint64(messages)+2 {
		err = fmt.Errorf("stream %s has %d of %d messages", f.name, last.Sequence, messages+2)
	}
	return err
}
