package state

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	responsePrefix = "$MQTT.JSA."
	// retryInterval is the pause before a blocking request is repeated while JetStream has no leader.
	retryInterval = 50 * time.Millisecond
	// maxPooledBatch is the size in bytes above which a batch's memory is not reused.
	maxPooledBatch = 256 << 10
)

var (
	errTimeout      = errors.New("timeout waiting for JetStream")
	errNoResponders = errors.New("JetStream is not available")
)

// responseFunc receives the body of a response, which is valid during the call, or an error. It is called once,
// without locks, and account.flushDirty follows.
type responseFunc func(body []byte, err error)

// requester sends requests in an account and matches the responses.
type requester struct {
	account     *account
	replyPrefix string
	lastID      atomic.Uint64

	mu struct {
		sync.Mutex
		calls map[uint64]call
		timer clock.Timer // checks the deadlines while there are calls
		armed bool
	}
}

type call struct {
	deadline time.Time
	done     responseFunc
}

func (c *requester) init(a *account) {
	c.account = a
	c.replyPrefix = responsePrefix + a.manager.node + "."
	c.lastID.Store(rand.Uint64() >> 16) // responses to an earlier process must not match
	c.mu.calls = make(map[uint64]call)
}

func (c *requester) timeout() time.Duration { return c.account.manager.settings.Load().APITimeout }

// batch is messages that are sent together, in order.
type batch struct {
	messages []broker.Outgoing
	requests []batchRequest
	memory   []byte    // backs the messages
	scratch  [256]byte // for a header block before it is copied to memory
}

type batchRequest struct {
	index int // in messages
	id    uint64
	done  responseFunc
}

var batches = sync.Pool{New: func() any { return new(batch) }}

func newBatch() *batch { return batches.Get().(*batch) }

// keep returns a copy of prefix and text in the batch's memory.
func (b *batch) keep(prefix string, text []byte) []byte {
	start := len(b.memory)
	b.memory = append(append(b.memory, prefix...), text...)
	return b.memory[start:]
}

// publish adds a message without a reply subject.
func (b *batch) publish(subject string, body []byte) {
	b.messages = append(b.messages, broker.Outgoing{Subject: b.keep(subject, nil), Body: body})
}

// request adds a request on prefix and subject to b. kind is the part of the reply subject that names the operation.
func (c *requester) request(b *batch, kind, prefix string, subject, block, body []byte, done responseFunc) {
	m := broker.Outgoing{Subject: b.keep(prefix, subject), Header: b.keep("", block), Body: b.keep("", body)}
	id, start := c.lastID.Add(1), len(b.memory)
	b.memory = strconv.AppendUint(append(append(append(b.memory, c.replyPrefix...), kind...), '.'), id, 36)
	m.Reply = b.memory[start:]
	b.requests = append(b.requests, batchRequest{len(b.messages), id, done})
	b.messages = append(b.messages, m)
}

// expect returns the ID and the reply subject of a request that the caller sends itself.
func (c *requester) expect(kind string, done responseFunc) (id uint64, reply []byte) {
	const maxDigits = 13
	id = c.lastID.Add(1)
	reply = make([]byte, 0, len(c.replyPrefix)+len(kind)+1+maxDigits)
	reply = strconv.AppendUint(append(append(append(reply, c.replyPrefix...), kind...), '.'), id, 36)
	deadline := c.account.manager.now().Add(c.timeout())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.calls[id] = call{deadline, done}
	c.armLocked()
	return id, reply
}

// send sends and recycles a batch. The caller may hold locks that the response functions take.
func (c *requester) send(b *batch) {
	a := c.account
	if len(b.requests) > 0 {
		deadline := a.manager.now().Add(c.timeout())
		c.mu.Lock()
		for _, r := range b.requests {
			c.mu.calls[r.id] = call{deadline, r.done}
		}
		c.armLocked()
		c.mu.Unlock()
	}
	_ = a.service.Send(a.name, b.messages) // after an error no message has reached a receiver
	var unreached []uint64
	for _, r := range b.requests {
		if !b.messages[r.index].Reached {
			unreached = append(unreached, r.id)
		}
	}
	if unreached != nil {
		go c.fail(unreached, errNoResponders)
	}
	if cap(b.memory) <= maxPooledBatch {
		clear(b.messages)
		clear(b.requests)
		b.messages = b.messages[:0]
		b.requests = b.requests[:0]
		b.memory = b.memory[:0]
		batches.Put(b)
	}
}

func (c *requester) armLocked() {
	if !c.mu.armed && len(c.mu.calls) > 0 {
		c.mu.armed = true
		c.account.manager.wheel.Arm(&c.mu.timer, c.timeout()/10, c.expire)
	}
}

func (c *requester) expire(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var late []uint64
	for id, call := range c.mu.calls {
		if !now.Before(call.deadline) {
			late = append(late, id)
		}
	}
	if late != nil {
		go c.fail(late, errTimeout)
	}
	c.mu.armed = false
	c.armLocked()
}

func (c *requester) fail(ids []uint64, err error) {
	for _, id := range ids {
		c.complete(id, nil, err)
	}
	c.account.flushDirty()
}

func (c *requester) complete(id uint64, body []byte, err error) {
	c.mu.Lock()
	call, ok := c.mu.calls[id]
	delete(c.mu.calls, id)
	c.mu.Unlock()
	if errors.Is(err, errNoResponders) {
		c.account.checkStreams()
	}
	if ok {
		call.done(body, err)
	}
}

func (c *requester) handleResponse(m *broker.Message) {
	id, err := strconv.ParseUint(string(m.Subject[bytes.LastIndexByte(m.Subject, '.')+1:]), 36, 64)
	isMessage := bytes.HasPrefix(m.Subject[len(c.replyPrefix):], []byte("MS."))
	if err != nil || isMessage && c.account.fromOtherDomain(m.Body()) {
		return
	}
	switch status, hasStatus := header.Status(m.Header()); {
	case !hasStatus || len(m.Body()) > 0:
	case !mqttcopy.AwaitsCapture(m.Subject):
		err = fmt.Errorf("%w: status %q", errNoResponders, status)
	case bytes.HasPrefix(status, []byte("413")): // for the server that has the stream
		err = api.ErrStreamMessageExceedsMaximum
	default: // MQTT's own streams are not in doubt
		err = errStreamAway
	}
	c.complete(id, m.Body(), err)
}

// roundTrip sends a request and returns the body of its response, or the error in that. It blocks, and repeats the
// request until the timeout while JetStream is temporarily unavailable.
func (c *requester) roundTrip(kind, subject string, block, body []byte) ([]byte, error) {
	m := c.account.manager
	deadline := m.now().Add(c.timeout())
	for {
		response, err := c.attempt(kind, subject, block, body)
		if !c.mayRepeat(err, deadline) {
			return response, err
		}
		m.sleep(retryInterval)
	}
}

func (c *requester) mayRepeat(err error, deadline time.Time) bool {
	m := c.account.manager
	return temporary(err) && !m.closing.Load() && m.now().Before(deadline)
}

// attempt is roundTrip without repeats.
func (c *requester) attempt(kind, subject string, block, body []byte) ([]byte, error) {
	var response []byte
	done := make(chan error, 1)
	b := newBatch()
	c.request(b, kind, subject, nil, block, body, func(body []byte, err error) {
		response = bytes.Clone(body)
		done <- err
	})
	c.send(b)
	select {
	case err := <-done:
		if err != nil {
			return response, err
		}
		return response, responseError(response)
	case <-c.account.manager.ctx.Done():
		return nil, errShutdown
	}
}
