package session

import "github.com/trellismq/trellis/core/netio/outbox"

// trafficStripes is the number of counters among which the connections are divided, so that two cores rarely write to
// the same one.
const trafficStripes = 128

// trafficStripe counts the traffic of some connections. It fills a cache line.
type trafficStripe struct {
	in, out outbox.Counter
	_       [32]byte
}

// countTraffic has the traffic of a new connection added to the totals.
func (m *Manager) countTraffic(c *Conn) {
	stripe := &m.traffic[c.ID()%trafficStripes]
	c.source().AlsoCountIn(&stripe.in)
	c.target.Outbox().AlsoCountIn(&stripe.out)
}

// Traffic returns what all clients have sent and received since the start. It visits no connection.
func (m *Manager) Traffic() (in, out outbox.Traffic) {
	for i := range m.traffic {
		in.Add(m.traffic[i].in.Load())
		out.Add(m.traffic[i].out.Load())
	}
	return in, out
}
