//go:build integration

package model

import (
	"slices"

	js "github.com/nats-io/nats.go/jetstream"
)

type position struct {
	Consumer uint64 `json:"consumer_seq"`
	Stream   uint64 `json:"stream_seq"`
}

type delivery struct {
	message
	first, attempts uint64 // first: the position of the first attempt
	reply           string
}

type consumer struct {
	stream    *stream
	config    js.ConsumerConfig
	delivered position
	pending   []*delivery // by sequence
	again     []*delivery // in the order of their naks
}

func (s *stream) addConsumer(config js.ConsumerConfig) {
	c := &consumer{stream: s, config: config}
	switch config.DeliverPolicy {
	case js.DeliverNewPolicy:
		c.advance(s.last + 1)
	case js.DeliverByStartSequencePolicy:
		c.advance(config.OptStartSeq)
	}
	c.advance(s.first(s.messages))
	s.consumers = append(s.consumers, c)
}

func (c *consumer) advance(next uint64) { c.delivered.Stream = max(c.delivered.Stream+1, next) - 1 }

func (c *consumer) awaits(m message) bool {
	return m.seq > c.delivered.Stream && matches(c.config.FilterSubject, m.subject)
}

func (c *consumer) ahead() []message { return where(c.stream.messages, c.awaits) }

func (c *consumer) holds(m message) bool {
	return c.awaits(m) || slices.ContainsFunc(c.pending, func(d *delivery) bool { return d.seq == m.seq })
}

func (c *consumer) forget(seq uint64) {
	other := func(d *delivery) bool { return d.seq != seq }
	c.pending, c.again = where(c.pending, other), where(c.again, other)
}

// available is how many messages can be had, and whether a request for more would wait for acknowledgements.
func (c *consumer) available() (n int, stalls bool) {
	n = len(c.ahead())
	if room := max(0, c.config.MaxAckPending-len(c.pending)); c.config.MaxAckPending > 0 && room <= n {
		n, stalls = room, true
	}
	return len(c.again) + n, stalls
}

func (c *consumer) deliver() (d *delivery) {
	c.delivered.Consumer++
	if len(c.again) > 0 {
		d, c.again = c.again[0], c.again[1:]
		d.attempts++
		return d
	}
	d = &delivery{message: c.ahead()[0], first: c.delivered.Consumer, attempts: 1}
	c.delivered.Stream = d.seq
	if c.config.AckPolicy != js.AckNonePolicy {
		c.pending = append(c.pending, d)
	}
	return d
}

func (c *consumer) answer(d *delivery, word string) {
	switch word {
	case "-NAK":
		if !slices.Contains(c.again, d) {
			c.again = append(c.again, d)
		}
	case "+ACK", "+TERM":
		for _, p := range c.pending {
			if p == d || p.seq < d.seq && c.config.AckPolicy == js.AckAllPolicy {
				c.forget(p.seq)
			}
		}
		if c.stream.config.Retention == js.WorkQueuePolicy {
			c.stream.remove(d.message)
		}
		c.stream.sweep()
	}
}

type consumerState struct {
	Delivered   position
	Floor       position `json:"ack_floor"`
	Pending     int      `json:"num_ack_pending"`
	Redelivered int      `json:"num_redelivered"`
	Ahead       int      `json:"num_pending"`
}

func (c *consumer) state() consumerState {
	floor := c.delivered
	if len(c.pending) > 0 {
		floor = position{c.pending[0].first - 1, c.pending[0].seq - 1}
	}
	repeated := where(c.pending, func(d *delivery) bool { return d.attempts > 1 })
	return consumerState{c.delivered, floor, len(c.pending), len(repeated), len(c.ahead())}
}
