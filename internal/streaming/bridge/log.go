package bridge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/internal/streaming/limits"
	"github.com/trellismq/trellis/internal/streaming/natsconn"
	"github.com/trellismq/trellis/plugins/engine"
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
	api       *natsconn.Requester
	feed      natsconn.Conn // receives the consumer's deliveries
	publisher *publisher
	grew      func()
	heard     atomic.Int64  // when the consumer last sent anything, in Unix nanoseconds
	ready     chan struct{} // closed when the stream can be used

	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu      sync.Mutex
	state   engine.State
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
	if l.api, err = natsconn.NewRequester(l.Network, l.ConnName, nil); err != nil {
		return err
	}
	if l.feed, err = l.Network.Connect(l.ConnName, natsconn.Handler{Handle: l.notified, Drained: grew}); err != nil {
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
	if l.api != nil {
		l.api.Close()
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
	for began, logged := time.Now(), ""; ; {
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
		if err.Error() != logged && ctx.Err() == nil && time.Since(began) > maxSilence { // JetStream may be starting too
			logged = err.Error()
			l.Log.Error(l.unavailable().Error())
		}
		if !sleep(ctx, setupInterval) {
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
	for {
		if time.Since(time.Unix(0, l.heard.Load())) > maxSilence {
			_ = l.feed.Unsubscribe(inbox) // the old consumer ends for lack of interest
			inbox = "_INBOX." + nuid.Next()
			if err := l.createConsumer(ctx, inbox); err != nil && ctx.Err() == nil {
				l.Log.Debug(fmt.Sprintf("Channel %q polls its stream, because it has no consumer: %v", l.Channel, err))
			}
			l.heard.Store(time.Now().UnixNano())
		}
		before := l.State().Last
		if _, err := l.info(ctx); err == nil && l.State().Last != before {
			l.grew()
		}
		if !sleep(ctx, pollInterval) {
			return
		}
	}
}

func (l *Log) createConsumer(ctx context.Context, inbox string) error {
	if err := errors.Join(l.feed.Subscribe(inbox), l.feed.Flush()); err != nil {
		return err
	}
	return l.request(ctx, "CONSUMER.CREATE", map[string]any{"stream_name": l.Stream, "config": map[string]any{
		"description": "Notifies NATS Streaming of new messages", "deliver_subject": inbox, "deliver_policy": "new",
		"ack_policy": "none", "headers_only": true, "idle_heartbeat": pollInterval, "mem_storage": true, "num_replicas": 1,
	}}, nil)
}

// notified takes the stream sequence from the reply subject of a delivery.
func (l *Log) notified(m *natsconn.Message) {
	l.heard.Store(time.Now().UnixNano())
	if seq := streamSequence(m.Reply); seq != 0 {
		l.advance(seq)
	}
}

// streamSequence returns the stream sequence in the acknowledgement subject of a delivery, or 0.
func streamSequence(subject []byte) (seq uint64) {
	position := 5 // $JS.ACK.stream.consumer.count.sequence and three more, or with a domain and an account in front
	if dots := bytes.Count(subject, []byte(".")); dots >= 10 {
		position = 7
	} else if dots != 8 {
		return 0
	}
	for token := range bytes.SplitSeq(subject, []byte(".")) {
		if position--; position < 0 {
			seq, _ = strconv.ParseUint(string(token), 10, 63)
			break
		}
	}
	return seq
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

// Refresh asks for the stream's state. It waits briefly for a stream that is being prepared.
func (l *Log) Refresh(ctx context.Context) error {
	select {
	case <-l.ready:
	case <-time.After(pollInterval):
		return l.unavailable()
	}
	_, err := l.info(ctx)
	return err
}

// Append stores a batch, and hands it to the tag of its first message when JetStream has answered.
func (l *Log) Append(b *engine.Batch) { l.publisher.add(b) }

// AppendInline is Append.
func (l *Log) AppendInline(b *engine.Batch, release func()) {
	l.Append(b)
	release()
}

// sleep waits, and reports whether the context is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
