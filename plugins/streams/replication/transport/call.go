package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Errors of [Transport.Call].
var (
	// ErrNotSent means that no handler got the request: the server is down, too busy, or has no such handler.
	ErrNotSent = errors.New("the request was not delivered")
	// ErrNoHandler accompanies ErrNotSent if the server does not know the method: it runs an older release, or is
	// starting. Its text is part of the protocol.
	ErrNoHandler = errors.New("has no handler")
	// ErrLinkLost means that the link went down before the response arrived. The handler may have run.
	ErrLinkLost = errors.New("the link was lost during the request")
)

// RemoteError is the text of an error that a handler on another server has returned.
type RemoteError string

func (e RemoteError) Error() string { return string(e) }

// Handler answers a call. Its context ends at the caller's deadline, or when the transport closes.
type Handler func(ctx context.Context, from string, request []byte) ([]byte, error)

// maxHandlers bounds the calls that one server handles at a time.
const maxHandlers = 1 << 16

// The kinds of messages on channelCall.
const (
	callRequest = 1 + iota
	callNotification
	callResponse
	callFailed  // the body is the handler's error
	callRefused // the body says why
)

// callMessage is encoded as its kind, three uvarints (ID, timeout, length of the method), the method and the body.
type callMessage struct {
	kind    byte
	id      uint64
	timeout uint64 // milliseconds; 0 for none
	method  string
	body    []byte
}

func (m *callMessage) encode() []byte {
	b := append(make([]byte, 0, 1+3*binary.MaxVarintLen64+len(m.method)+len(m.body)), m.kind)
	for _, n := range [...]uint64{m.id, m.timeout, uint64(len(m.method))} {
		b = binary.AppendUvarint(b, n)
	}
	return append(append(b, m.method...), m.body...)
}

func parseCall(b []byte) (callMessage, error) {
	if len(b) == 0 {
		return callMessage{}, errMalformed
	}
	kind, b := b[0], b[1:]
	var fields [3]uint64
	for i := range fields {
		value, n := binary.Uvarint(b)
		if n <= 0 {
			return callMessage{}, errMalformed
		}
		fields[i] = value
		b = b[n:]
	}
	if fields[2] > uint64(len(b)) {
		return callMessage{}, errMalformed
	}
	return callMessage{kind, fields[0], fields[1], string(b[:fields[2]]), b[fields[2]:]}, nil
}

// calls holds the handlers and the calls in progress.
type calls struct {
	transport *Transport
	slots     chan struct{} // one for each running handler

	mu        sync.Mutex
	handlers  map[string]Handler
	listeners map[string]func(from string, body []byte)
	pending   map[uint64]pendingCall
	lastID    uint64
}

type pendingCall struct {
	server string
	result chan callMessage // closed if the link is lost
}

func (c *calls) init(t *Transport) {
	c.transport = t
	c.slots = make(chan struct{}, maxHandlers)
	c.handlers = make(map[string]Handler)
	c.pending = make(map[uint64]pendingCall)
	c.listeners = make(map[string]func(string, []byte))
}

// Handle sets the handler of a method, or removes it if h is nil. Each call has its own goroutine.
func (t *Transport) Handle(method string, h Handler) {
	t.calls.mu.Lock()
	defer t.calls.mu.Unlock()
	t.calls.handlers[method] = h
}

// OnNotify sets the receiver of a method's notifications, or removes it if receive is nil. It gets them in order, owns
// the body, and must not block.
func (t *Transport) OnNotify(method string, receive func(from string, body []byte)) {
	t.calls.mu.Lock()
	defer t.calls.mu.Unlock()
	t.calls.listeners[method] = receive
}

// Notify sends a message without a response to another server, and reports whether the link took it. It does not block.
func (t *Transport) Notify(server, method string, body []byte) bool {
	return t.calls.send(server, &callMessage{kind: callNotification, method: method, body: body})
}

// Call sends a request of any size to a server, which may be this one, and waits for the response.
func (t *Transport) Call(ctx context.Context, server, method string, request []byte) ([]byte, error) {
	c := &t.calls
	result := make(chan callMessage, 1)
	c.mu.Lock()
	if server == t.name {
		h := c.handlers[method]
		c.mu.Unlock()
		if h == nil {
			return nil, fmt.Errorf("%w: no handler for %q", ErrNotSent, method)
		}
		return h(ctx, server, request)
	}
	c.lastID++
	m := callMessage{kind: callRequest, id: c.lastID, method: method, body: request}
	c.pending[m.id] = pendingCall{server, result}
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.pending, m.id)
	}()
	if deadline, ok := ctx.Deadline(); ok {
		m.timeout = uint64(max(time.Until(deadline).Milliseconds(), 0)) + 1
	}
	if t.ctx.Err() != nil || !c.send(server, &m) {
		return nil, fmt.Errorf("%w: no link to server %q", ErrNotSent, server)
	}
	select {
	case response, ok := <-result:
		switch {
		case !ok:
			return nil, ErrLinkLost
		case response.kind == callFailed:
			return nil, RemoteError(response.body)
		case response.kind == callRefused && bytes.HasPrefix(response.body, []byte(ErrNoHandler.Error())):
			return nil, fmt.Errorf("%w: server %q %w for %q", ErrNotSent, server, ErrNoHandler, method)
		case response.kind == callRefused:
			return nil, fmt.Errorf("%w: server %q %s", ErrNotSent, server, response.body)
		}
		return response.body, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-t.ctx.Done():
		return nil, ErrLinkLost
	}
}

func (c *calls) send(server string, m *callMessage) bool {
	return c.transport.enqueue(server, channelCall, m.encode())
}

// fail ends the calls to a server.
func (c *calls) fail(server string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, call := range c.pending {
		if call.server == server {
			delete(c.pending, id)
			close(call.result)
		}
	}
}

// receive is called with Transport.receiving held.
func (c *calls) receive(from string, data []byte) {
	m, err := parseCall(data)
	if err != nil {
		return
	}
	c.mu.Lock()
	handler, listener := c.handlers[m.method], c.listeners[m.method]
	if call, ok := c.pending[m.id]; ok && m.kind >= callResponse && call.server == from {
		delete(c.pending, m.id)
		call.result <- m
	}
	c.mu.Unlock()
	if m.kind == callNotification && listener != nil {
		listener(from, m.body)
	} else if m.kind == callRequest {
		c.start(from, m, handler)
	}
}

// maxTimeout keeps a timeout from overflowing a duration.
const maxTimeout = uint64(24 * time.Hour / time.Millisecond)

func (c *calls) start(from string, m callMessage, handler Handler) {
	respond := func(kind byte, body []byte) { c.send(from, &callMessage{kind: kind, id: m.id, body: body}) }
	if handler == nil {
		respond(callRefused, fmt.Appendf(nil, "%v for %q", ErrNoHandler, m.method))
		return
	}
	select {
	case c.slots <- struct{}{}:
	default:
		respond(callRefused, []byte("is handling too many requests"))
		return
	}
	c.transport.tasks.Go(func() {
		defer func() { <-c.slots }()
		ctx := c.transport.ctx
		if m.timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Duration(min(m.timeout, maxTimeout))*time.Millisecond)
			defer cancel()
		}
		if response, err := handler(ctx, from, m.body); err != nil {
			respond(callFailed, []byte(err.Error()))
		} else {
			respond(callResponse, response)
		}
	})
}
