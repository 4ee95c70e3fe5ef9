package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// In HTTP/1, the end of a connection's input does not say whether the caller has left, or has closed only its sending
// side. Only a failed write does. So the server sends the first bytes of the status line, which every response has, one
// at a time.

const (
	// probeDelay is how long a request may take before that begins, so that a quick response arrives in one piece.
	probeDelay = 250 * time.Millisecond
	// verdictTime is how long a pull waits for those writes to fail, before it takes a job for its caller.
	verdictTime = 100 * time.Millisecond
	// The pause between two bytes grows by this factor, from minProbeInterval.
	probeGrowth = 4
)

var errCallerGone = failure(http.StatusServiceUnavailable, "the caller has closed the connection")

// context returns the context of the call's work. In HTTP/1 it does not end with the connection's input, as that of the
// request does.
func (c *call) context() context.Context {
	if c.http1 != nil {
		return c.requests
	}
	return c.r.Context()
}

// whileCallerWaits returns a context that also ends when the caller has left. Call it at most once, after the body has
// been read.
func (c *call) whileCallerWaits(delay time.Duration) context.Context {
	if c.http1 == nil {
		return c.context()
	}
	return c.http1.watch(c.context(), delay)
}

// confirmCaller gives the probes time to fail, if the connection's input has ended. ctx is that of whileCallerWaits.
func (c *call) confirmCaller(ctx context.Context) error {
	if c.r.Context().Err() != nil && !sleep(ctx, verdictTime) {
		return context.Cause(ctx)
	}
	return nil
}

// http1Writer is the ResponseWriter of a call in HTTP/1. Once it has taken the connection over to probe it, it keeps
// the response until finish.
type http1Writer struct {
	http.ResponseWriter
	r *http.Request
	// probed counts the connections that are taken over, since http.Server.Shutdown does not wait for those.
	probed *sync.WaitGroup

	cancel  context.CancelCauseFunc // ends the result of watch
	stop    context.CancelFunc      // ends the watcher; nil while there is none
	delayed *time.Timer             // starts the watcher, which a quick request never needs
	stopped chan struct{}

	// The watcher sets these, so they are read only after stopWatching.
	conn net.Conn // nil unless it has been taken over
	sent int      // bytes of the status line

	status int
	body   bytes.Buffer
}

// Unwrap serves http.ResponseController.
func (w *http1Writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *http1Writer) WriteHeader(status int) {
	w.stopWatching()
	if w.conn == nil {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	w.status = status
}

func (w *http1Writer) Write(p []byte) (int, error) {
	w.stopWatching()
	if w.conn == nil {
		return w.ResponseWriter.Write(p)
	}
	return w.body.Write(p)
}

func (w *http1Writer) watch(parent context.Context, delay time.Duration) context.Context {
	work, cancel := context.WithCancelCause(parent)
	watching, stop := context.WithCancel(work)
	w.cancel = cancel
	w.stop = stop
	w.stopped = make(chan struct{})
	w.delayed = time.AfterFunc(delay, func() {
		defer close(w.stopped)
		select {
		case <-w.r.Context().Done():
		case <-watching.Done():
		}
		if watching.Err() == nil && w.probe(watching) != nil {
			cancel(errCallerGone)
		}
	})
	return work
}

// probe returns an error if the caller has left.
func (w *http1Writer) probe(ctx context.Context) (err error) {
	w.probed.Add(1)
	w.conn, _, err = http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		w.probed.Done()
		return err
	}
	start := []byte(w.r.Proto + " ")
	for pause := minProbeInterval; w.sent < len(start); pause *= probeGrowth {
		_ = w.conn.SetWriteDeadline(time.Now().Add(readTimeout)) // the write fails too
		if _, err := w.conn.Write(start[w.sent : w.sent+1]); err != nil {
			return err
		}
		w.sent++
		if !sleep(ctx, pause) {
			break
		}
	}
	return nil
}

func (w *http1Writer) stopWatching() {
	if w.stop == nil {
		return
	}
	w.stop()
	w.stop = nil
	hasStarted := !w.delayed.Stop()
	if hasStarted {
		<-w.stopped
	}
}

// close ends the watch, and the connection if that has been taken over.
func (w *http1Writer) close() {
	w.stopWatching()
	if w.cancel != nil {
		w.cancel(nil)
	}
	if w.conn != nil {
		w.conn.Close()
		w.probed.Done()
	}
}

// finish reports whether the connection has been taken over, and then sends the rest of the response within a time.
func (w *http1Writer) finish(timeout time.Duration) (isTakenOver bool) {
	w.stopWatching()
	if w.conn == nil {
		return false
	}
	w.Header().Set("Date", time.Now().UTC().Format(http.TimeFormat))
	response := http.Response{
		StatusCode: cmp.Or(w.status, http.StatusOK), ProtoMajor: 1, ProtoMinor: w.r.ProtoMinor, Request: w.r,
		Header: w.Header(), Close: true, ContentLength: int64(w.body.Len()), Body: io.NopCloser(&w.body),
	}
	if w.r.Method == http.MethodHead {
		response.ContentLength, _ = strconv.ParseInt(w.Header().Get("Content-Length"), 10, 64) // 0 without one
	}
	var text bytes.Buffer
	if response.Write(&text) == nil {
		_ = w.conn.SetWriteDeadline(time.Now().Add(timeout + transferTime(text.Len())))
		_, _ = w.conn.Write(text.Bytes()[w.sent:]) // the caller is gone, or too slow
	}
	return true
}
