package httpapi

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/nats-io/nats.go"
)

const (
	// keepAliveInterval is the time between the comments that keep proxies from closing a quiet event stream.
	keepAliveInterval = 15 * time.Second
	// After the end of a connection's input, only a failed write tells a caller who is gone from one who still reads.
	// The time between comments then doubles within these limits.
	minProbeInterval, maxProbeInterval = time.Millisecond, 5 * time.Second
)

var (
	errDraining = failure(http.StatusServiceUnavailable, "the server is shutting down")
	errSilent   = errors.New("no message has arrived in time")
)

// event is the data of a server-sent event.
type event struct {
	Subject  string      `json:"subject"`
	Reply    string      `json:"reply,omitempty"`
	Sequence uint64      `json:"sequence,omitempty"`
	Time     time.Time   `json:"time,omitzero"`
	Headers  nats.Header `json:"headers,omitempty"`
	Data     string      `json:"data"`
	// Encoding is "base64" for a payload that is not UTF-8.
	Encoding string `json:"encoding,omitempty"`
}

func eventOf(m *nats.Msg) event {
	e := event{Subject: m.Subject, Headers: m.Header}
	if utf8.Valid(m.Data) {
		e.Data = string(m.Data)
	} else {
		e.Data = base64.StdEncoding.EncodeToString(m.Data)
		e.Encoding = "base64"
	}
	return e
}

// eventStream is a response of server-sent events.
type eventStream struct {
	call      *call
	ctx       context.Context // ends when the caller leaves or cannot be written to, or the server drains
	cancel    context.CancelCauseFunc
	release   func() bool // detaches ctx from the drain
	keepAlive *time.Ticker

	inputClosed   <-chan struct{} // is closed at the end of the connection's input, and nil once that has been noticed
	probeInterval time.Duration   // 0 until then
}

// beginEvents sends the head of the response, and confirms the subscription. The caller must call end.
func (c *call) beginEvents() *eventStream {
	s := c.newEventStream()
	s.write([]byte(": subscribed\n\n"))
	return s
}

func (c *call) newEventStream() *eventStream {
	s := &eventStream{call: c, keepAlive: time.NewTicker(keepAliveInterval), inputClosed: c.r.Context().Done()}
	s.ctx, s.cancel = context.WithCancelCause(c.context())
	s.release = context.AfterFunc(c.draining, func() { s.cancel(errDraining) })
	c.w.Header().Set("Content-Type", "text/event-stream")
	c.w.Header().Set("X-Accel-Buffering", "no") // for nginx
	return s
}

// end tells a caller who is still there why the stream ends, unless the server drains.
func (s *eventStream) end(cause error) {
	s.call.extendWriteDeadline(0) // for the last chunk, after a quiet time
	if errors.Is(cause, errReplaced) {
		s.write([]byte("id: 0\n")) // so that an EventSource begins again
	}
	if s.ctx.Err() == nil {
		s.write(fmt.Appendf(nil, "event: problem\ndata: %s\n", encode(problemOf(cause))))
	}
	s.keepAlive.Stop()
	s.release()
	s.cancel(nil)
}

func (s *eventStream) write(text []byte) {
	s.call.extendWriteDeadline(0)
	const chunk = 64 << 10 // each has the whole deadline, so that a large message needs no faster reader
	for len(text) > 0 {
		n, err := s.call.w.Write(text[:min(len(text), chunk)])
		if err != nil {
			s.cancel(err)
			return
		}
		text = text[n:]
		if len(text) > 0 {
			s.call.extendWriteDeadline(0)
		}
	}
}

func (s *eventStream) flush() {
	s.call.extendWriteDeadline(0)
	if err := http.NewResponseController(s.call.w).Flush(); err != nil {
		s.cancel(err)
	}
}

// send writes an event. An id of 0 is left out.
func (s *eventStream) send(id uint64, e event) {
	var text []byte
	if id != 0 {
		text = fmt.Appendf(text, "id: %d\n", id)
	}
	s.write(fmt.Appendf(text, "data: %s\n", encode(e)))
}

// sendNamed writes an event that is no message.
func (s *eventStream) sendNamed(name string, id uint64, data any) {
	s.write(fmt.Appendf(nil, "event: %s\nid: %d\ndata: %s\n", name, id, encode(data)))
}

// next returns the next message of a feed. It waits for at most timeout, unless that is 0.
func (s *eventStream) next(f *feed, timeout time.Duration) (*nats.Msg, error) {
	if queued, _ := f.backlog(); queued == 0 {
		s.flush()
	}
	var silence <-chan time.Time
	if timeout > 0 {
		silence = time.After(timeout)
	}
	for s.ctx.Err() == nil {
		select {
		case m := <-f.messages:
			return m, nil
		case <-s.keepAlive.C:
			s.sendKeepAlive()
		case <-s.inputClosed:
			s.inputClosed = nil
			s.probeInterval = minProbeInterval
			s.sendKeepAlive()
		case <-silence:
			return nil, errSilent
		case <-f.alive.Done():
			return nil, context.Cause(f.alive)
		case <-s.ctx.Done():
		}
	}
	return nil, context.Cause(s.ctx)
}

func (s *eventStream) sendKeepAlive() {
	s.write([]byte(":\n\n"))
	s.flush()
	if s.probeInterval > 0 {
		s.keepAlive.Reset(s.probeInterval)
		s.probeInterval = min(2*s.probeInterval, maxProbeInterval)
	}
}

func subscribe(c *call, user *client) error {
	if err := c.checkPattern(c.name); err != nil {
		return err
	}
	queue := c.query.Get("queue")
	if queue != "" && !validPattern(queue) {
		return failure(http.StatusBadRequest, "the queue group %q is invalid", queue)
	}
	f, err := user.openFeed(c.context(), c.name, queue)
	if err != nil {
		return err
	}
	user.pipe.feed.Store(f)
	events := c.beginEvents()
	for {
		m, err := events.next(f, 0)
		if err != nil {
			events.end(err)
			return nil
		}
		e := eventOf(m)
		e.Reply = m.Reply
		c.responders.note(user, m.Reply)
		events.send(0, e)
	}
}
