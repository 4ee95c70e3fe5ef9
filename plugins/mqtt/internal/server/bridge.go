package server

import (
	"bytes"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker/contract"
)

// Limits of the requests of one client that wait for a response. Above them the oldest are forgotten.
const (
	maxBridged      = 4096
	maxBridgedBytes = 1 << 20
)

// responseBridge gives a client's responses their correlation data, which NATS responders do not copy. Each request
// gets a reply subject of its own, on a subscription without a key.
type responseBridge struct {
	prefix      string // of the reply subjects, which end with the number of the request
	unsubscribe func()

	mu           sync.Mutex
	pending      map[uint64]bridgedRequest
	oldest, next uint64
	bytes        int
}

type bridgedRequest struct {
	subject, correlation []byte
	deadline             time.Time
}

// bridgeRequest returns the reply subject for a request with correlation data. That is the subject of the response
// topic if the client does not listen there itself.
func (c *codec) bridgeRequest(reply, correlation []byte) []byte {
	timeout := c.server.settings.ResponseTimeout
	if timeout == 0 || !c.filters.matchAll(new(match), reply) {
		return reply
	}
	b := c.bridge.Load()
	if b == nil {
		b = &responseBridge{prefix: "_INBOX.mqtt." + nuid.Next() + ".", pending: make(map[uint64]bridgedRequest)}
		var err error
		b.unsubscribe, err = contract.Subscribe(c.conn, b.prefix+"*")
		if err != nil {
			return reply
		}
		c.bridge.Store(b)
		if c.conn.IsClosed() {
			b.close()
		}
	}
	now := c.server.clock.Now()
	n := b.add(bridgedRequest{bytes.Clone(reply), append([]byte{}, correlation...), now.Add(timeout)}, now)
	return strconv.AppendUint([]byte(b.prefix), n, 10)
}

func (b *responseBridge) add(r bridgedRequest, now time.Time) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	for ; b.oldest < b.next; b.oldest++ {
		if b.pending[b.oldest].deadline.After(now) && len(b.pending) < maxBridged && b.bytes < maxBridgedBytes {
			break
		}
		b.removeLocked(b.oldest)
	}
	b.pending[b.next] = r
	b.bytes += len(r.subject) + len(r.correlation)
	b.next++
	return b.next - 1
}

func (b *responseBridge) removeLocked(n uint64) bridgedRequest {
	r := b.pending[n]
	delete(b.pending, n)
	b.bytes -= len(r.subject) + len(r.correlation)
	return r
}

// take removes and returns the request that waits on a reply subject.
func (b *responseBridge) take(reply []byte, now time.Time) (r bridgedRequest, ok bool) {
	n, err := strconv.ParseUint(string(bytes.TrimPrefix(reply, []byte(b.prefix))), 10, 64)
	if err != nil {
		return r, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r = b.removeLocked(n)
	return r, r.deadline.After(now)
}

// close ends the subscription. b may be nil.
func (b *responseBridge) close() {
	if b != nil {
		b.unsubscribe()
	}
}

// appendResponse encodes the first response to a bridged request as a message on its response topic.
func (c *codec) appendResponse(dst []byte, m *contract.Message) []byte {
	b := c.bridge.Load()
	if b == nil {
		return dst
	}
	var found match
	r, ok := b.take(m.Subject, c.server.clock.Now())
	if !ok || !c.filters.matchAll(&found, r.subject) || c.conn.DeliveryDenied(r.subject) {
		return dst
	}
	s := scratchPool.Get().(*encoderScratch)
	defer s.release()
	s.subject = r.subject
	s.reply = m.Reply
	s.header = m.Header()
	s.Payload = m.Body()
	s.correlation = r.correlation
	s.SubscriptionIDs = found.ids
	return c.appendPublish(dst, s)
}
