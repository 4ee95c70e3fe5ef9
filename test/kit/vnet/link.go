package vnet

import "time"

// Latency is the one-way delay of a new link.
const Latency = 500 * time.Microsecond

// Link is the network between two hosts, in both directions. It outlasts their restarts.
type Link struct {
	network *Network
	state   linkState
	latency time.Duration
	rate    int // bytes per second of each direction of each connection; 0: no limit

	slowHandshakes bool // see DelayHandshakes
}

type linkState uint8

const (
	healthy linkState = iota
	stalled
	cut
)

// Link returns the link between the hosts of two names.
func (n *Network) Link(a, b string) *Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.link(a, b)
}

func (n *Network) link(a, b string) *Link {
	key := [2]string{min(a, b), max(a, b)}
	if n.links[key] == nil {
		n.links[key] = &Link{network: n, latency: n.latency}
	}
	return n.links[key]
}

// Cut ends the link's connections, drops their unread bytes, and refuses new connections.
func (l *Link) Cut() {
	l.change(func() {
		l.state = cut
		for c := range l.network.conns {
			if c.link == l {
				c.abort()
			}
		}
	})
}

// Stall stops all bytes, and the news of a close, from crossing. New connections open but stay silent.
func (l *Link) Stall() { l.change(func() { l.state = stalled }) }

// Heal ends a cut or a stall. Stalled bytes then arrive.
func (l *Link) Heal() { l.change(func() { l.state = healthy }) }

// Narrow limits each direction of each of the link's connections to so many bytes per second. 0 removes the limit.
func (l *Link) Narrow(bytesPerSecond int) { l.change(func() { l.rate = bytesPerSecond }) }

// SetLatency sets the one-way delay of later writes.
func (l *Link) SetLatency(d time.Duration) { l.change(func() { l.latency = d }) }

// DelayHandshakes applies the latency to the first writes of a connection too, and makes a dial take a round trip. It
// is for links between servers; see the package comment.
func (l *Link) DelayHandshakes() { l.change(func() { l.slowHandshakes = true }) }

func (l *Link) change(apply func()) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	apply()
	l.network.wakeAll()
}
