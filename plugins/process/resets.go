package process

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/status"
)

const (
	// The status of a plugin reports resets while it has had resetLimit of them within resetWindow.
	resetLimit  = 3
	resetWindow = 5 * time.Minute
	// resetGrace is how long a session must outlive one of its streams to show that the plugin has not exited.
	resetGrace = time.Second
)

// httpStatusText precedes the HTTP status of a proxy in an error of gRPC.
const httpStatusText = "unexpected HTTP status code received from server: "

// isReset reports whether a stream has ended without a gRPC status, as when a proxy ends it. gRPC has no code of its
// own for that.
func isReset(err error) bool {
	if err == nil {
		return false
	}
	text := status.Convert(err).Message()
	return strings.HasPrefix(text, "stream terminated by RST_STREAM") ||
		strings.HasPrefix(text, "server closed the stream without sending trailers") ||
		strings.HasPrefix(text, httpStatusText)
}

// noteReset records the reset of a stream of batches, unless the whole session has ended with it.
func (s *session) noteReset(err error) {
	if !s.endsWithin(resetGrace) {
		s.resets.add(err)
	}
}

// noteResetOfOpen records that a proxy has ended the session, and that the driver was then reopened at the first
// attempt.
func (s *session) noteResetOfOpen(err error) {
	if s.router.balanced.Load() { // its instance may have exited, as in a rolling upgrade
		s.resets.hasProxy.Store(true)
		return
	}
	s.resets.add(err)
}

// resetHistory remembers the streams of one driver that a proxy has ended while the plugin was running.
type resetHistory struct {
	log      *slog.Logger
	hasProxy atomic.Bool // set by the first reset

	mu    sync.Mutex  // guards all below
	times []time.Time // of the last resetLimit resets
	last  string      // how gRPC has described the last one
	// tooLarge is when the proxy last refused the first request of a stream for its size. No repeat helps then.
	tooLarge time.Time
}

func (h *resetHistory) add(err error) {
	h.hasProxy.Store(true)
	cause, _, _ := strings.Cut(status.Convert(err).Message(), ";") // the proxy's error page may follow
	if h.recent() < resetLimit {
		h.log.Warn("A proxy has ended a stream to the plugin. "+proxyAdvice, "error", cause)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = cause
	if strings.HasPrefix(cause, httpStatusText+"413") {
		h.tooLarge = time.Now()
	}
	h.times = append(h.times, time.Now())
	if len(h.times) > resetLimit {
		h.times = slices.Delete(h.times, 0, 1)
	}
}

// recent counts the resets within resetWindow, up to resetLimit.
func (h *resetHistory) recent() (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, at := range h.times {
		if time.Since(at) < resetWindow {
			count++
		}
	}
	return count
}

// problem returns an error if the resets are frequent, or if a recent request was too large.
func (h *resetHistory) problem() error {
	areFrequent := h.recent() >= resetLimit
	h.mu.Lock()
	defer h.mu.Unlock()
	if !areFrequent && time.Since(h.tooLarge) >= resetWindow {
		return nil
	}
	return resetsError{h.last}
}

const proxyAdvice = "Allow streams to be idle for at least 30 seconds, and to have any size. " +
	"For nginx, set `client_max_body_size 0` and `grpc_read_timeout 24d`"

// resetsError is the reason in the status of a plugin that runs, but has frequent resets.
type resetsError struct{ last string }

func (e resetsError) Error() string {
	return "a proxy keeps ending the streams to the plugin: " + e.last
}

// ProxyAdvice marks the error for doctor.
func (resetsError) ProxyAdvice() string {
	return proxyAdvice + ". This report ends within five minutes of the correction."
}
