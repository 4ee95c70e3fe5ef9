package server

import (
	"iter"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// maxPacketsAhead bounds the later packets whose filters are decided together with those of a SUBSCRIBE.
const maxPacketsAhead = 64

// Upcoming implements [session.Lookahead].
func (c *codec) Upcoming() iter.Seq[session.Step] {
	return func(yield func(session.Step) bool) {
		rest := c.input[min(c.parsed, len(c.input)):]
		for i := 0; i < maxPacketsAhead && len(rest) > 0; i++ {
			h, err := packet.ReadHeader(rest)
			if err != nil || h.Start == 0 || h.Size > len(rest) || h.Type == packet.TypeDisconnect {
				return
			}
			if h.Check(c.version) != nil || !c.yieldSteps(h, rest[h.Start:h.Size], yield) {
				return
			}
			rest = rest[h.Size:]
		}
	}
}

// yieldSteps reports whether to go on after a packet. It stops at a malformed one, which ends the connection.
func (c *codec) yieldSteps(h packet.Header, body []byte, yield func(session.Step) bool) bool {
	switch h.Type {
	case packet.TypeSubscribe:
		p, err := packet.ReadSubscribe(c.version, body)
		return err == nil && c.yieldFilters(p, yield)
	case packet.TypePublish:
		var p packet.Publish
		if err := p.Read(c.version, h.Flags, body); err != nil {
			return false
		}
		subject, _, err := c.convertTopics(nil, &p) // fails for an alias without a topic, which was used before
		return err != nil || isInternal(subject) || yield(session.PublishStep(subject))
	}
	return true
}

func (c *codec) yieldFilters(p *packet.Subscribe, yield func(session.Step) bool) bool {
	for _, f := range p.Filters {
		sub, err := c.parseFilter(f.Topic)
		if err != nil {
			continue // addFilters reports it
		}
		parent, _ := topic.Parent(sub.Subject)
		if !yield(session.SubscribeStep(sub.Subject, parent, sub.Share)) {
			return false
		}
	}
	return true
}

// expectFilters has the filters of a SUBSCRIBE decided together, and with the packets that have followed it.
func (c *codec) expectFilters(p *packet.Subscribe) {
	c.conn.ExpectOperations(func(yield func(session.Step) bool) {
		if c.yieldFilters(p, yield) {
			c.Upcoming()(yield)
		}
	})
}
