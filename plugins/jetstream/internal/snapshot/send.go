package snapshot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// Bounds and defaults, in bytes, of a chunk and of the window of unacknowledged chunks.
const (
	minChunk, defaultChunk, maxChunk    = 1 << 10, 128 << 10, 1 << 20
	minWindow, defaultWindow, maxWindow = 1 << 10, 8 << 20, 32 << 20
)

const (
	subscriberTimeout = 2 * time.Second
	subscriberPoll    = 20 * time.Millisecond
	ackTimeout        = 5 * time.Second
)

// Failures whose text is the status line that the client receives.
var (
	errNoInterest = errors.New("408 No Interest")
	errNoAck      = errors.New("408 No Flow Response")
)

// sender is an [io.Writer] that publishes what is written to it as chunks.
type sender struct {
	ctx       context.Context
	env       *env.Stream
	to        []byte          // the client's deliver subject
	service   *broker.Service // receives the acks of chunks
	ackPrefix string
	window    chan struct{} // holds one element per unacknowledged chunk
	chunk     []byte        // being filled; its capacity is the chunk size
	sent      int           // full chunks so far
}

// Send publishes a snapshot to the request's deliver subject, followed by a status message. client is for advisories.
func Send(ctx context.Context, e *env.Stream, s *Snapshot, request *api.SnapshotRequest, client *api.ClientInfo) {
	start := e.Clock.Now().UTC()
	e.Advise("SNAPSHOT_CREATE", func() any {
		return &api.SnapshotCreateAdvisory{
			Advisory: e.NewAdvisory("snapshot_create"), Stream: e.Name, State: s.State, Client: client,
		}
	})
	chunkSize := clampSize(request.ChunkSize, minChunk, defaultChunk, maxChunk)
	windowSize := clampSize(request.WindowSize, minWindow, defaultWindow, maxWindow)
	w := &sender{
		ctx: ctx, env: e, to: []byte(request.DeliverSubject),
		ackPrefix: "$JS.SNAPSHOT.ACK." + e.Name + "." + nuid.Next() + ".",
		window:    make(chan struct{}, max(windowSize/chunkSize, 1)), chunk: make([]byte, 0, chunkSize),
	}
	err := w.run(s)
	e.Advise("SNAPSHOT_COMPLETE", func() any {
		a := &api.SnapshotCompleteAdvisory{
			Advisory: e.NewAdvisory("snapshot_complete"), Stream: e.Name, Start: start, End: e.Clock.Now().UTC(),
			Client: client,
		}
		if err != nil {
			a.Error = wire.Redact(err).Error()
		}
		return a
	})
}

func clampSize(size, low, fallback, high int) int {
	if size <= 0 {
		return fallback
	}
	return min(max(size, low), high)
}

// run sends the chunks and the final message.
func (w *sender) run(s *Snapshot) (err error) {
	w.service, err = w.env.Broker.NewService(broker.ServiceOptions{Name: "snapshot", Handle: w.handleAck})
	if err != nil {
		return err // the broker is closing
	}
	defer w.service.Close()
	contract.ServiceOf(w.service).SendForOthers()
	err = w.sendChunks(s)
	w.env.Send(w.service, []broker.Outgoing{w.finalMessage(err)})
	return err
}

func (w *sender) sendChunks(s *Snapshot) error {
	if err := w.service.Subscribe(w.env.Account, w.ackPrefix+"*.*", ""); err != nil {
		return err
	}
	if err := w.awaitSubscriber(); err != nil {
		return err
	}
	if err := s.Write(w.ctx, w, nil); err != nil || len(w.chunk) == 0 {
		return err
	}
	return w.publishChunk(nil)
}

func (w *sender) finalMessage(err error) broker.Outgoing {
	switch {
	case errors.Is(err, errNoInterest), errors.Is(err, errNoAck):
		return wire.Status(w.to, err.Error())
	case err != nil:
		w.env.Log.Warn("A snapshot failed", "error", err)
		return wire.Status(w.to, "500 "+wire.Redact(err).Error())
	case w.sent > 0:
		return wire.Status(w.to, "204")
	}
	return broker.Outgoing{Subject: w.to}
}

// awaitSubscriber gives the client time to subscribe. A timeout is no error, because the check misses subscriptions
// with wildcards.
func (w *sender) awaitSubscriber() error {
	for range subscriberTimeout / subscriberPoll {
		if w.env.Broker.Listens(w.env.Account, string(w.to), "") {
			return nil
		}
		if !wait.SleepOn(w.ctx, w.env.Clock, subscriberPoll) {
			return w.ctx.Err()
		}
	}
	return nil
}

func (w *sender) handleAck(*broker.Message) {
	select {
	case <-w.window:
	default:
	}
}

// Write publishes each chunk as it becomes full, and blocks while the window is.
func (w *sender) Write(p []byte) (written int, err error) {
	for written < len(p) {
		n := min(len(p)-written, cap(w.chunk)-len(w.chunk))
		w.chunk = append(w.chunk, p[written:written+n]...)
		if written += n; len(w.chunk) < cap(w.chunk) {
			break
		}
		if err := w.awaitWindow(); err != nil {
			return written, err
		}
		w.sent++
		if err := w.publishChunk(fmt.Appendf(nil, "%s%d.%d", w.ackPrefix, len(w.chunk), w.sent)); err != nil {
			return written, err
		}
	}
	return written, nil
}

// awaitWindow takes a place in the window.
func (w *sender) awaitWindow() error {
	select {
	case w.window <- struct{}{}:
		return nil
	default:
	}
	expired, release := w.env.Clock.After(ackTimeout)
	defer release()
	select {
	case w.window <- struct{}{}:
		return nil
	case <-expired:
		return errNoAck
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

func (w *sender) publishChunk(reply []byte) error {
	messages := []broker.Outgoing{{Subject: w.to, Reply: reply, Body: w.chunk}}
	if err := w.service.Send(w.env.Account, messages); err != nil {
		return fmt.Errorf("sending a chunk: %w", err)
	}
	w.chunk = w.chunk[:0]
	if !messages[0].Reached {
		return errNoInterest
	}
	return nil
}
