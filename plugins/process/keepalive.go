package process

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// An HTTP proxy ends a stream that carries no data, whatever other streams or HTTP/2 pings its connection has. So the
// broker sends a remote plugin keepalives: messages without content, which all releases of the kits ignore.

const (
	// keepaliveInterval is below an idle limit of 30 seconds. It must stay well above the 10 seconds of silence after
	// which sdk/plugin pings, because only those pings renew nginx's grpc_read_timeout.
	keepaliveInterval = 20 * time.Second
	// firstNudge is how long a request is unanswered before the first nudge. Each later one waits twice as long.
	firstNudge = 100 * time.Millisecond
	// A nudge from lateNudge on includes a keepalive, but usually only once in earlyKeepaliveGap.
	lateNudge         = 400 * time.Millisecond
	earlyKeepaliveGap = time.Minute
)

// sendsKeepalives reports whether quiet streams need care. A plugin that was written without a kit may take any message
// for a request to close, so it gets keepalives only after a proxy has ended one of its streams.
func (s *session) sendsKeepalives() bool { return s.fromSDK || s.resets.hasProxy.Load() }

// keepAlive sends the keepalives of the Open stream until that ends.
func (s *session) keepAlive() {
	due := time.NewTimer(keepaliveInterval)
	defer due.Stop()
	var lastEarly time.Time
	for {
		select {
		case <-s.over:
			return
		case <-due.C:
		case <-s.earlyKeepalive:
			if time.Since(lastEarly) < earlyKeepaliveGap && s.resets.recent() == 0 {
				continue // the plugin is probably just slow, and must get to its pings
			}
			lastEarly = time.Now()
		}
		if s.sendsKeepalives() {
			_ = s.send(new(pluginpb.FromBroker)) // listen reports a failure
		}
		due.Reset(keepaliveInterval)
	}
}

// nudge makes traffic for the sake of a request that has waited for some time. When nginx resets one of several
// streams, it sends the reset only after it has read something more from their connection.
func (s *session) nudge(waited time.Duration) {
	if waited >= lateNudge { // after a GOAWAY, new calls take another connection than the old streams
		select {
		case s.earlyKeepalive <- struct{}{}:
		default:
		}
	}
	ctx, cancel := context.WithTimeout(s.stream.Context(), defaultTiming.answer)
	defer cancel()
	_, _ = grpc_health_v1.NewHealthClient(s.conn).Check(ctx, new(grpc_health_v1.HealthCheckRequest))
}

// frameStream is a stream of batches to a store or a transformer.
type frameStream = grpc.BidiStreamingClient[pluginpb.Frame, pluginpb.Frame]

// streamUser sends requests on a frameStream.
type streamUser interface {
	// isWaiting reports whether a request has no response yet.
	isWaiting() bool
	// idle is called when nothing has been sent for keepaliveInterval.
	idle()
}

// useStream passes a stream to start, and returns the user that this makes. It watches the stream of a remote plugin.
func useStream[U streamUser](s *session, stream frameStream, start func(frameStream) U) U {
	if !s.isRemote() {
		return start(stream)
	}
	w := &watchedStream{frameStream: stream, session: s, lastSend: time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	user := start(w)
	w.timer = time.AfterFunc(keepaliveInterval, func() { w.check(user) })
	return user
}

// watchedStream is a frameStream that may pass through a proxy.
type watchedStream struct {
	frameStream
	session *session

	mu       sync.Mutex  // guards all below
	timer    *time.Timer // calls check; nil after the stream has ended
	lastSend time.Time
}

// Send implements frameStream.
func (w *watchedStream) Send(m *pluginpb.Frame) error {
	w.mu.Lock()
	w.lastSend = time.Now()
	if w.timer != nil {
		w.timer.Reset(firstNudge)
	}
	w.mu.Unlock()
	return w.frameStream.Send(m)
}

// Recv implements frameStream.
func (w *watchedStream) Recv() (*pluginpb.Frame, error) {
	m := new(pluginpb.Frame)
	return m, w.RecvMsg(m)
}

// RecvMsg implements frameStream.
func (w *watchedStream) RecvMsg(m any) error {
	err := w.frameStream.RecvMsg(m)
	if err == nil {
		return nil
	}
	w.stop()
	if isReset(err) {
		go w.session.noteReset(err)
	}
	return err
}

// CloseSend implements frameStream.
func (w *watchedStream) CloseSend() error {
	w.stop()
	return w.frameStream.CloseSend()
}

// stop ends the checks.
func (w *watchedStream) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}

// check runs at growing intervals after the last Send.
func (w *watchedStream) check(user streamUser) {
	quiet, isOpen := w.scheduleCheck()
	if !isOpen {
		return
	}
	if quiet >= keepaliveInterval && w.session.sendsKeepalives() {
		user.idle()
	}
	if user.isWaiting() {
		w.session.nudge(quiet)
	}
}

// scheduleCheck sets the timer, and returns the time since the last Send.
func (w *watchedStream) scheduleCheck() (quiet time.Duration, isOpen bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return 0, false
	}
	quiet = time.Since(w.lastSend)
	untilIdle := keepaliveInterval - quiet%keepaliveInterval
	w.timer.Reset(min(max(quiet, firstNudge), untilIdle))
	return quiet, true
}
