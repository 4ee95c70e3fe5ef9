package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// measureRestart ends the server in the ordinary way, starts it again, and takes
// the time until it answers that all messages of the bench's stream are there.
func measureRestart(ctx context.Context, s *server) (sample, error) {
	kept, err := countStored(ctx, s.addr)
	if err != nil {
		return noSample(), err
	}
	s.end(syscall.SIGTERM)
	begin := time.Now()
	if err := s.launch(ctx); err != nil {
		return noSample(), err
	}
	found, err := countStored(ctx, s.addr)
	took := time.Since(begin)
	if err == nil && found != kept {
		err = fmt.Errorf("%d of %d messages are there after a restart", found, kept)
	}
	if err != nil {
		return noSample(), fmt.Errorf("%w\n%s", err, s.logTail())
	}
	got := noSample()
	got.restart = float64(took) / float64(time.Millisecond)
	used, err := cpuTime(s.pid)
	if err != nil {
		return noSample(), err
	}
	got.cpu = float64(used) / float64(time.Microsecond) / float64(kept)
	if err := pause(ctx, rest); err != nil {
		return noSample(), err
	}
	got.resident, got.private, err = residentMemory(s.pid)
	return got, err
}

// rest is how long a server has after its start before one looks at its memory.
const rest = 2 * time.Second

// countStored returns how many messages the bench's stream has. It waits for a
// server that still looks for its streams.
func countStored(ctx context.Context, addr address) (_ uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	js, hangUp, err := dialStreams(addr.as(streamUser))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	for {
		stream, err := js.Stream(ctx, streamName)
		if err == nil {
			return stream.CachedInfo().State.Msgs, nil
		}
		if !errors.Is(err, jetstream.ErrStreamNotFound) && !errors.Is(err, jetstream.ErrJetStreamNotEnabled) {
			return 0, err
		}
		if err := pause(ctx, time.Millisecond); err != nil {
			return 0, err
		}
	}
}
