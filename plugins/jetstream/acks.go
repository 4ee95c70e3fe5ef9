package jetstream

import (
	"bytes"
	"math/rand/v2"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// acknowledged deals with what a client says about a message that it got. It runs on the goroutine of the stream's
// service, not on the consumer's.
func (c *consumer) acknowledged(m *broker.Message) {
	at, ok := parseAckPosition(m.Subject[c.ackPrefixIn(m.Subject):])
	if !ok {
		return
	}
	now := c.stream.now()
	c.used.Store(now)
	kind, rest := parseAck(m.Body())
	answer := engine.Answer{Seq: at.stream, Position: at.consumer}
	switch kind {
	case ackUnknown:
		c.stream.confirm(m.Reply)
		return
	case ackAgain:
		answer.Kind, answer.Delay = engine.Nak, parseNakDelay(rest)
	case ackProgress:
		answer.Kind = engine.Progress
	case ackGiveUp:
		answer.Kind, answer.Reason = engine.Term, string(rest)
	}
	var durable func(error)
	if len(m.Reply) > 0 && kind != ackNext {
		reply := bytes.Clone(m.Reply)
		durable = func(err error) {
			if err == nil {
				c.stream.confirm(reply)
			}
		}
	}
	settled := c.engine.Settle(answer, durable)
	if settled.Ahead && (kind == ackAgain || kind == ackProgress) {
		c.stream.confirm(m.Reply) // unlike an acknowledgement, the response promises nothing
	}
	if settled.Effective {
		c.settled(kind, api.ConsumerDelivery{ConsumerSeq: at.consumer, StreamSeq: at.stream, Deliveries: at.attempts}, settled.Given, now)
	}
	if kind == ackNext {
		c.requested(m.Connection, rest, m.Reply, false)
	}
}

// settled tells others of an answer that counts, and came now, Unix ns. The message was given to the client at that time. Of those that
// are given up the engine tells.
func (c *consumer) settled(kind ackKind, d api.ConsumerDelivery, given time.Time, now int64) {
	switch kind {
	case ackAgain:
		c.tellNak(d)
	case ackGiveUp:
		c.acked.Store(now)
	case ackDone, ackNext:
		c.acked.Store(now)
		if rate := int(c.sampled.Load()); rate > 0 && rand.IntN(100) < rate {
			c.tellAck(d, time.Duration(now-given.UnixNano()))
		}
	}
}

// ackPrefixIn is the length of what stands before the position in the subject of an acknowledgement.
func (c *consumer) ackPrefixIn(subject []byte) int {
	if bytes.HasPrefix(subject[len(ackSubject):], []byte(c.short)) {
		return len(ackSubject) + len(c.short)
	}
	return len(ackSubject) + len(c.long)
}
