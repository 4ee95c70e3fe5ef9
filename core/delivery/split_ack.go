package delivery

import (
	"cmp"
	"fmt"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/split"
)

// ackCollector asks the holders of a split message for their outcomes, and sends the response that its tally chooses.
type ackCollector struct {
	dispatcher *Dispatcher
	peer       *Target    // that waits for the outcome; nil if the response is for the publisher
	upstream   ackAddress // where it waits
	tally      *split.Tally
	splitBy    string // the name of the publish transform, if this server has split the message
}

type ackAddress struct {
	account *Account
	subject string
}

// collectedExport gives the response mappings of collectors their type and threshold.
var collectedExport = exchange.Export{Response: exchange.Single}

// newAckCollector returns nil if each holder's response covers the whole message.
func (sp *splitter) newAckCollector(sm *splitMessage, outcomeTo []byte) *ackCollector {
	if len(outcomeTo) == 0 && sm.failure == "" && len(sm.excluded) == 0 && !sm.scattered() && !sm.weighsDrops() {
		return nil
	}
	c := &ackCollector{dispatcher: sp.from.dispatcher, tally: split.NewTally(sm.streams)}
	if sm.splitBy != nil {
		c.splitBy = sm.splitBy.Name
	}
	if sm.weighsDrops() {
		c.tally.Dropped(ackAddress{sp.from.account, sm.dropped.reply}, sm.dropped.answer)
	}
	if len(outcomeTo) > 0 {
		c.peer = sp.from.peer
		c.upstream = ackAddress{sp.from.account, string(outcomeTo)}
		if sm.failure != "" {
			c.tally.Fail(c.upstream, sm.failure)
		}
	}
	return c
}

func (h *partHolder) replyAddress() ackAddress {
	return ackAddress{h.to.sub.account, string(h.first.Reply)}
}

// expect returns the subject on which a holder must report its outcome.
func (c *ackCollector) expect(h *partHolder) []byte {
	to := h.replyAddress()
	outcome := c.tally.Expect(to)
	r := &responseMapping{
		dispatcher: c.dispatcher, exporter: to.account, export: &collectedExport,
		requester: to.account, reply: to.subject,
	}
	holder, patterns := h.to.sub.target, h.patterns
	fromPeer := holder.peer != nil
	r.collect = func(out *output, m *Message) {
		first := r.release()
		if first {
			streams := outcome.Read(m.Header(), m.Body(), fromPeer)
			if streams > 0 && c.splitBy != "" && len(patterns) > 0 {
				to.account.leafStreams.note(c.splitBy, patterns, holder)
			}
			c.take(out, outcome, streams)
		}
	}
	r.register()
	return []byte(r.subject)
}

// take counts the outcome of some streams, which may be nil. After the last, it responds.
func (c *ackCollector) take(out *output, outcome *split.Outcome, streams int) {
	complete := c.tally.Take(outcome, streams)
	if !complete {
		return
	}
	result, total := c.tally.Result()
	if result == nil && c.peer == nil {
		return
	}
	out.writeStaged() // earlier responses, and the reason for a rejection, come first
	result = cmp.Or(result, &split.Outcome{Block: []byte(split.NoAck)})
	switch {
	case c.peer != nil:
		c.respond(c.upstream, result.Block, fmt.Appendf(nil, "%d %s", total, result.Body))
	case string(result.Block) == split.NoAck && string(result.Body) == split.NoAnswer: // the publisher should retry
	case string(result.Block) == split.NoAck: // all parts were dropped
		c.respond(result.To.(ackAddress), nil, result.Body)
	default:
		c.respond(result.To.(ackAddress), result.Block, result.Body)
	}
}

// respond sends the result. A route or leaf node connection returns it itself, whatever its interest and permissions.
func (c *ackCollector) respond(to ackAddress, block, body []byte) {
	a := to.account
	responder := newServiceSource(c.dispatcher, a)
	defer responder.Close()
	m := BuildMessage(nil, a.name, []byte(to.subject), nil, block, body)
	if c.peer != nil && c.peer.kind != KindGateway {
		responder.peers.sendControl(c.peer, a, split.Mark{}, &m)
	} else {
		m.MarkDelegated()
		responder.Publish(&m)
	}
}
