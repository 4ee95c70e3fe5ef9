package bridge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// pollInterval is the time between two requests for the stream's state, and between the consumer's heartbeats.
	pollInterval = time.Second
	// maxSilence is the time without a heartbeat after which the consumer is created again.
	maxSilence = 3 * pollInterval
	// setupInterval is the time between attempts to find or create the stream.
	setupInterval = 250 * time.Millisecond
)

// Options configures a [Log].
type Options struct {
	Channel, Stream string
	Limits          limits.Channel // of a stream that the bridge creates
	Network         natsconn.Network
	ConnName        string
	Log             *slog.Logger
	// Source, if set, holds messages from before the channel was bridged. They are moved to the stream first.
	Source *Source
}

// Log is the message log of a bridged channel. It is safe for concurrent use.
type Log struct {
	Options
	requester *natsconn.Requester
	feed      natsconn.Conn // receives the consumer's deliveries
	publisher *publisher
	grew      func()
	started   time.Time
	heard     atomic.Pointer[time.Time] // when the consumer last sent anything
	ready     chan struct{}             // closed when the stream can be used

	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu      sync.Mutex
	state   engine.State
	history history
	direct  bool  // the stream allows direct gets
	problem error // why the stream is not ready
}

// New returns a log that is empty and must not be appended to until Start.
func New(o Options) *Log {
	return &Log{Options: o, ready: make(chan struct{}), problem: errors.New("it is being prepared")}
}

// Start connects, and prepares the stream in the background. grew is called when it has new messages. The log must be
// closed even if Start fails.
func (l *Log) Start(grew func()) (err error) {
	l.grew = grew
	l.started = time.Now()
	reading := natsconn.ReadingOriginals(l.Network) // the channel runs the deliver transforms
	l.requester, err = natsconn.NewRequester(reading, l.ConnName, nil)
	if err != nil {
		return err
	}
	l.feed, err = reading.Connect(l.ConnName, natsconn.Handler{Handle: l.notified, Drained: grew})
	if err != nil {
		return err
	}
	if l.publisher, err = newPublisher(l); err != nil {
		return err
	}
	var ctx context.Context
	ctx, l.cancel = context.WithCancel(context.Background())
	l.tasks.Go(func() { l.publisher.run(ctx) })
	l.tasks.Go(func() {
		if l.prepare(ctx) {
			l.watch(ctx)
		}
	})
	return nil
}

// Close disconnects. Publishes that are still under way fail.
func (l *Log) Close() {
	if l.cancel != nil {
		l.cancel()
	}
	l.tasks.Wait()
	if l.requester != nil {
		l.requester.Close()
	}
	if l.feed != nil {
		l.feed.Close()
	}
	if l.publisher != nil {
		l.publisher.conn.Close()
	}
}

// prepare tries to set up the stream until that works, and reports false if the context ends first.
func (l *Log) prepare(ctx context.Context) bool {
	for logged := ""; ; {
		err := l.setUp(ctx)
		if err == nil {
			close(l.ready)
			l.publisher.signal()
			l.grew()
			return true
		}
		l.mu.Lock()
		l.problem = err
		l.mu.Unlock()
		// JetStream may be starting too, so the first failures are not logged.
		if err.Error() != logged && ctx.Err() == nil && time.Since(l.started) > maxSilence {
			logged = err.Error()
			l.Log.Error(l.unavailable().Error())
		}
		if !wait.Sleep(ctx, setupInterval) {
			return false
		}
	}
}

// unavailable returns why the stream cannot be used yet, or nil.
func (l *Log) unavailable() error {
	select {
	case <-l.ready:
		return nil
	default:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Errorf("stan: stream %q of channel %q is not available: %w", l.Stream, l.Channel, l.problem)
}

// watch keeps the state current.
func (l *Log) watch(ctx context.Context) {
	var inbox string
	var announced store.Mark // Refresh may have changed the mark since
	for {
		if heard := l.heard.Load(); heard == nil || time.Since(*heard) > maxSilence {
			_ = l.feed.Unsubscribe(inbox) // the old consumer ends for lack of interest
			inbox = "_INBOX." + nuid.Next()
			if err := l.createConsumer(ctx, inbox); err != nil && ctx.Err() == nil {
				l.Log.Debug(fmt.Sprintf("Channel %q polls its stream, because it has no consumer: %v", l.Channel, err))
			}
			l.heard.Store(new(time.Now()))
		}
		before := l.State().Last
		_, _ = l.info(ctx) // after a failure the next poll asks again
		if mark := l.Mark(); mark != announced || l.State().Last != before {
			announced = mark
			l.grew()
		}
		if !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
}

func (l *Log) createConsumer(ctx context.Context, inbox string) error {
	if err := errors.Join(l.feed.Subscribe(inbox), l.feed.Flush()); err != nil {
		return err
	}
	_, err := l.jetStream(ctx).CreateConsumer(l.Stream, &api.ConsumerConfig{
		Description: "Notifies NATS Streaming of new messages", DeliverSubject: inbox,
		DeliverPolicy: api.DeliverNew, AckPolicy: api.AckNone, HeadersOnly: true, IdleHeartbeat: pollInterval,
		MemoryStorage: true, Replicas: 1,
	})
	return err
}

// notified takes the stream sequence from the reply subject of a delivery.
func (l *Log) notified(m *natsconn.Message) {
	l.heard.Store(new(time.Now()))
	if delivery, ok := jsclient.ParseDelivery(m.Reply); ok {
		l.advance(delivery.StreamSeq)
	}
}

// advance notes that the stream has reached a sequence.
func (l *Log) advance(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state.Last = max(l.state.Last, seq)
}

// State returns the last known state of the stream.
func (l *Log) State() engine.State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// Refresh asks for the stream's state. Just after the start, it waits briefly for a stream that is being prepared.
// Later it does not, since its caller holds up the requests for all channels.
func (l *Log) Refresh(ctx context.Context) error {
	select {
	case <-l.ready:
	case <-time.After(min(pollInterval, maxSilence-time.Since(l.started))):
	}
	if err := l.unavailable(); err != nil {
		return err
	}
	_, err := l.info(ctx)
	return err
}

// Append stores a batch, and hands it to the tag of its first message when JetStream has answered.
func (l *Log) Append(b *engine.Batch) { l.publisher.add(b) }

// Stalled reports whether publishes wait, and the stream has not answered the oldest for a while.
func (l *Log) Stalled() bool { return l.publisher.stalled() }
