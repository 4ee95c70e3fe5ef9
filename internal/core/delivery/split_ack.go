package delivery

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/internal/core/split"
)

// ackCollector turns the outcomes of a split message's holders into one response: a failure if there is one, and
// otherwise the acknowledgement of the first stream. If an outcome is missing, there is no response.
type ackCollector struct {
	dispatcher *Dispatcher
	peer       *Target    // that waits for the outcome; nil if the response is for the publisher
	upstream   ackAddress // where it waits
	required   int        // streams that must respond

	mu       sync.Mutex
	expected int // outcomes that have been asked for
	waiting  int // those that are missing, and one more until all have been asked for
	streams  int // that have responded
	best     *partOutcome
}

type ackAddress struct {
	account *Account
	subject string
}

// partOutcome is the response of one holder.
type partOutcome struct {
	rank        int // the lowest is passed on
	to          ackAddress
	block, body []byte
}

// failureRank is below that of every acknowledgement.
const failureRank = 0

// collectedExport gives the response mappings of collectors their type and threshold.
var collectedExport = exchange.Export{Response: exchange.Single}

// newAckCollector returns nil if each holder's response covers the whole message.
func (s *Source) newAckCollector(sm *splitMessage, outcomeTo []byte) *ackCollector {
	if len(outcomeTo) == 0 && sm.failure == "" && len(sm.excluded) == 0 && !sm.scattered() {
		return nil
	}
	c := &ackCollector{dispatcher: s.dispatcher, required: sm.streams, waiting: 1}
	if len(outcomeTo) > 0 {
		c.peer = s.peer
		c.upstream = ackAddress{s.account, string(outcomeTo)}
		if sm.failure != "" {
			c.best = failedOutcome(c.upstream, sm.failure)
		}
	}
	return c
}

func (h *partHolder) replyAddress() ackAddress {
	return ackAddress{h.to.sub.account, string(h.first.Reply)}
}

func failedOutcome(to ackAddress, reason string) *partOutcome {
	const format = `{"error":{"code":503,"err_code":10077,"description":"a split message has failed: %s"}}`
	return &partOutcome{rank: failureRank, to: to, body: fmt.Appendf(nil, format, reason)}
}

// fail records that a holder does not get the message.
func (c *ackCollector) fail(h *partHolder, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.best = failedOutcome(h.replyAddress(), reason)
}

// expect returns the subject on which a holder must report its outcome.
func (c *ackCollector) expect(h *partHolder) []byte {
	c.mu.Lock()
	c.waiting++
	c.expected++
	outcome := &partOutcome{rank: c.expected, to: h.replyAddress()}
	c.mu.Unlock()
	r := &responseMapping{
		dispatcher: c.dispatcher, exporter: outcome.to.account, export: &collectedExport,
		requester: outcome.to.account, reply: outcome.to.subject,
	}
	fromPeer := h.to.sub.target.peer != nil
	r.collect = func(s *Source, m *Message) {
		first := r.release()
		if first {
			streams := outcome.read(m, fromPeer)
			c.take(s, outcome, streams)
		}
	}
	r.register()
	return []byte(r.subject)
}

// read copies a response, and returns how many streams it stands for. A peer's body begins with that and a space.
func (o *partOutcome) read(m *Message, fromPeer bool) (streams int) {
	streams = 1
	o.block = bytes.Clone(m.Header())
	o.body = bytes.Clone(m.Body())
	if fromPeer {
		count, body, _ := bytes.Cut(o.body, []byte{' '})
		streams, _ = strconv.Atoi(string(count)) // anything else stands for none
		o.body = body
	}
	if len(o.block) > 0 || bytes.HasPrefix(o.body, []byte(`{"error"`)) {
		o.rank = failureRank
	}
	return streams
}

// take counts the outcome of some streams, which may be nil. After the last, it responds.
func (c *ackCollector) take(s *Source, outcome *partOutcome, streams int) {
	c.mu.Lock()
	if outcome != nil && string(outcome.block) != split.NoAck && (c.best == nil || outcome.rank < c.best.rank) {
		c.best = outcome
	}
	c.streams += streams
	c.waiting--
	complete := c.waiting == 0
	c.mu.Unlock()
	if complete && (c.best != nil || c.peer != nil) {
		s.output.writeStaged() // earlier responses, and the reason for a rejection, come first
		c.respond()
	}
}

// respond sends the result. A route or leaf node connection returns it itself, whatever its interest and permissions.
func (c *ackCollector) respond() {
	result := cmp.Or(c.best, &partOutcome{block: []byte(split.NoAck)})
	if result.rank != failureRank && c.streams < c.required {
		result = failedOutcome(result.to, "the stream for one of its parts is not available")
	}
	if c.peer != nil {
		result.to = c.upstream
		result.body = fmt.Appendf(nil, "%d %s", c.streams, result.body)
	}
	a := result.to.account
	responder := newServiceSource(c.dispatcher, a)
	defer responder.Close()
	m := BuildMessage(nil, a.name, []byte(result.to.subject), nil, result.block, result.body)
	if c.peer != nil && c.peer.kind != KindGateway {
		responder.sendControl(c.peer, a, split.Mark{}, &m)
	} else {
		m.MarkDelegated()
		responder.Publish(&m)
	}
}
