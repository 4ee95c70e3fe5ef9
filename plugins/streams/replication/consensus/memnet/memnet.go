package memnet

import (
	"slices"
	"sync"
	"time"
)

// Net connects servers by name. Its methods are safe for concurrent use.
type Net struct {
	deliveries sync.WaitGroup

	mu        sync.Mutex
	endpoints map[string]*Endpoint
	links     map[[2]string]*link
	latency   func() time.Duration
	delays    map[string]time.Duration // by server
	bandwidth int                      // bytes per second of each link; 0: no limit
	frames    uint64
	closed    bool
}

// link carries frames in one direction. A goroutine runs while it has any.
type link struct {
	from, to string
	cut      bool
	lost     bool // a frame was dropped since the last report
	queue    []delivery
	running  bool
	arrived  uint64 // bytes, also of a frame that is not complete
}

// delivery is a frame, or without one the report that the sender is down.
type delivery struct {
	frame []byte
	to    *Endpoint
	due   time.Time
}

// Endpoint is one server's consensus.Network.
type Endpoint struct {
	net     *Net
	name    string
	receive func(from string, frame []byte)
	down    func(server string)
}

// New returns a network without servers.
func New() *Net {
	return &Net{
		endpoints: make(map[string]*Endpoint), links: make(map[[2]string]*link), delays: make(map[string]time.Duration),
	}
}

// SetLatency delays each frame by what latency returns. Frames of one link stay in order.
func (n *Net) SetLatency(latency func() time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency = latency
}

// SetDelay adds a delay to each frame from or to a server.
func (n *Net) SetDelay(server string, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delays[server] = delay
}

// SetBandwidth limits each direction of each link to so many bytes per second. 0 removes the limit.
func (n *Net) SetBandwidth(bytesPerSecond int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.bandwidth = bytesPerSecond
}

// Frames returns how many frames were sent.
func (n *Net) Frames() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.frames
}

// Join adds a server. An earlier endpoint of that name leaves.
func (n *Net) Join(name string) *Endpoint {
	n.Leave(name)
	n.mu.Lock()
	defer n.mu.Unlock()
	e := &Endpoint{net: n, name: name}
	n.endpoints[name] = e
	return e
}

// Leave removes a server as if it were killed: its endpoint sends and receives nothing more, and the others learn
// that it is down, except over links that are cut.
func (n *Net) Leave(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.endpoints[name] == nil {
		return
	}
	delete(n.endpoints, name)
	for other := range n.endpoints {
		n.pushLocked(n.linkLocked(name, other), nil)
	}
}

// Cut silently drops all frames from one server to another, until Heal.
func (n *Net) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.linkLocked(from, to).cut = true
}

// Isolate cuts a server off from all others that have joined, in both directions.
func (n *Net) Isolate(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other := range n.endpoints {
		n.linkLocked(name, other).cut, n.linkLocked(other, name).cut = true, true
	}
}

// Heal undoes Cut. If frames were lost, each server sees the other go down, as after a reconnect.
func (n *Net) Heal(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.healLocked(n.linkLocked(from, to))
}

// HealAll heals every link.
func (n *Net) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		n.healLocked(l)
	}
}

func (n *Net) healLocked(l *link) {
	l.cut = false
	if l.lost {
		l.lost = false
		n.pushLocked(l, nil)
		n.pushLocked(n.linkLocked(l.to, l.from), nil)
	}
}

// Close stops all deliveries, and waits for those under way.
func (n *Net) Close() {
	n.mu.Lock()
	n.closed = true
	clear(n.endpoints)
	n.mu.Unlock()
	n.deliveries.Wait()
}

// Listen implements consensus.Network.
func (e *Endpoint) Listen(receive func(from string, frame []byte), down func(server string)) {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	e.receive = receive
	e.down = down
}

// Send implements consensus.Network.
func (e *Endpoint) Send(to string, parts ...[]byte) {
	frame := slices.Concat(parts...)
	n := e.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.endpoints[e.name] == e && frame != nil {
		n.frames++
		n.pushLocked(n.linkLocked(e.name, to), frame)
	}
}

// Traffic implements consensus.Network.
func (e *Endpoint) Traffic(server string) (received, delivered uint64) {
	n := e.net
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.linkLocked(server, e.name).arrived, n.linkLocked(e.name, server).arrived
}

func (n *Net) linkLocked(from, to string) *link {
	l := n.links[[2]string{from, to}]
	if l == nil {
		l = &link{from: from, to: to}
		n.links[[2]string{from, to}] = l
	}
	return l
}

func (n *Net) pushLocked(l *link, frame []byte) {
	d := delivery{frame: frame, to: n.endpoints[l.to]}
	if n.closed || d.to == nil || d.to.receive == nil {
		return
	}
	if l.cut {
		l.lost = true
		return
	}
	delay := n.delays[l.from] + n.delays[l.to]
	if n.latency != nil {
		delay += n.latency()
	}
	if delay > 0 {
		d.due = time.Now().Add(delay)
	}
	l.queue = append(l.queue, d)
	if !l.running {
		l.running = true
		n.deliveries.Go(func() { n.deliver(l) })
	}
}

func (n *Net) deliver(l *link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(l.queue) > 0 {
		d := l.queue[0]
		l.queue[0] = delivery{}
		l.queue = l.queue[1:]
		if !d.due.IsZero() {
			n.mu.Unlock()
			time.Sleep(time.Until(d.due))
			n.mu.Lock()
		}
		if !n.transmitLocked(l, &d) {
			continue
		}
		receive, down := d.to.receive, d.to.down
		n.mu.Unlock()
		if d.frame == nil {
			down(l.from)
		} else {
			receive(l.from, d.frame)
		}
		n.mu.Lock()
	}
	l.running = false
}

// packetsPerSecond is how often a part of a large frame arrives on a narrow link.
const packetsPerSecond = 10

// transmitLocked waits for as long as the bandwidth requires, and reports whether the whole frame has arrived. It
// releases the lock meanwhile.
func (n *Net) transmitLocked(l *link, d *delivery) bool {
	for rest := len(d.frame); ; {
		packet := rest
		if bandwidth := n.bandwidth; bandwidth > 0 && rest > 0 {
			packet = min(rest, max(bandwidth/packetsPerSecond, 1))
			n.mu.Unlock()
			time.Sleep(time.Duration(packet) * time.Second / time.Duration(bandwidth))
			n.mu.Lock()
		}
		l.lost = l.lost || l.cut
		if l.cut || n.endpoints[l.to] != d.to {
			return false
		}
		l.arrived += uint64(packet)
		rest -= packet
		if rest == 0 {
			return true
		}
	}
}
