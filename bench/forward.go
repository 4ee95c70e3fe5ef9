package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	copyStream = "COPY"
	// copiedMessages is how many messages a measurement lasts, whatever the backlog.
	copiedMessages = 80_000
)

// A copying is a way to get messages from one stream into another.
type copying int

const (
	bySource  copying = iota
	byForward         // nats-server has none, and uses a source
)

func forwardScenarios() []scenario {
	return []scenario{
		copyScenario("forward, backlog of 100,000", byForward, 100_000, copiedMessages),
		copyScenario("forward, backlog of 1,000,000", byForward, 1_000_000, copiedMessages),
		copyScenario("forward's twin, a source", bySource, 1_000_000, copiedMessages),
	}
}

// copyScenario copies the start of a backlog. Its memory is what the copying and its target have added by then.
func copyScenario(name string, way copying, backlog int, messages uint64) scenario {
	run := func(ctx context.Context, d *deployment) (_ sample, err error) {
		s := d.servers[0]
		if err := fillAndRestart(ctx, s, backlog); err != nil {
			return noSample(), err
		}
		js, hangUp, err := dialStreams(s.addr.as(streamUser))
		if err != nil {
			return noSample(), err
		}
		defer func() { err = errors.Join(err, hangUp()) }()
		residentBefore, privateBefore, errMemory := d.residentMemory()
		from, err := read(new(load), d)
		if err := errors.Join(err, errMemory); err != nil {
			return noSample(), err
		}
		start := startSource
		if way == byForward && s.name == trellisName {
			start = startForward
		}
		target, err := start(ctx, js)
		if err != nil {
			return noSample(), err
		}
		to, err := readAtCopies(ctx, d, target, messages)
		resident, private, errMemory := d.residentMemory()
		got := between(from, to)
		got.resident = resident - residentBefore
		got.private = private - privateBefore
		return got, errors.Join(err, errMemory)
	}
	return scenario{name: name, counts: "copy", rawOnly: true, streams: durable, instead: run}
}

func startSource(ctx context.Context, js jetstream.JetStream) (jetstream.Stream, error) {
	sources := []*jetstream.StreamSource{{Name: streamName}}
	return js.CreateStream(ctx, jetstream.StreamConfig{Name: copyStream, Sources: sources})
}

func startForward(ctx context.Context, js jetstream.JetStream) (jetstream.Stream, error) {
	const copies = "bench.copied.000000"
	target, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: copyStream, Subjects: []string{copies}})
	if err != nil {
		return nil, err
	}
	_, err = js.CreateConsumer(ctx, streamName, jetstream.ConsumerConfig{
		Durable: "up", FilterSubject: streamSubject, Metadata: map[string]string{"trellis.forward": copies},
	})
	return target, err
}

// readAtCopies takes a reading once the target has so many messages.
func readAtCopies(ctx context.Context, d *deployment, target jetstream.Stream, messages uint64) (reading, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for {
		info, err := target.Info(ctx)
		if err != nil {
			return reading{}, err
		}
		if info.State.Msgs >= messages {
			got, err := read(new(load), d)
			got.messages = int64(info.State.Msgs)
			return got, err
		}
		if err := pause(ctx, 10*time.Millisecond); err != nil {
			return reading{}, fmt.Errorf("%d of %d messages are copied: %w", info.State.Msgs, messages, err)
		}
	}
}
