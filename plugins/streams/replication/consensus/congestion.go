package consensus

import "time"

// On a narrow link, pings, heartbeats and answers wait behind large frames. Silence and late answers then say nothing
// about the other server, so the node watches the bytes of each link, and measures its queues with echoes: probes for a
// group that does not exist, which every version refuses at once.

const (
	// chatterBytes is how much may arrive in one tick without counting as a transfer.
	chatterBytes = 1 << 10
	// congestedTicks is how late an echo must be to show a queue.
	congestedTicks = 4
	// keepAliveInterval is how often the library hears that a congested peer is alive. It is well below
	// backstopTimeout.
	keepAliveInterval = 5 * time.Second
)

// flow is what the node knows of the bytes to and from one server. Times are ticks.
type flow struct {
	received, delivered uint64 // see Network.Traffic
	framed              uint64 // when a whole frame last arrived
	moved               uint64 // when data last reached the server, or a transfer from it advanced
	echoing             bool
	echoSent            uint64
	echoed              uint64 // when the latest answered echo was sent
	congested           uint64 // when an echo was last late while data moved; 0 if never
}

// stalled reports whether nothing gets through to the server.
func (f *flow) stalled(now uint64) bool { return now-f.moved > silenceTicks }

// watchTraffic counts the bytes that have arrived as a sign of life, and sends the echoes that are due.
func (n *Node) watchTraffic(servers []string, now uint64) {
	waitedFor := make(map[*peer]bool)
	n.mu.Lock()
	for _, c := range n.calls {
		if now-c.sent > 1 {
			waitedFor[c.peer] = true
		}
	}
	n.mu.Unlock()
	for _, server := range servers {
		received, delivered := n.network.Traffic(server)
		n.mu.Lock()
		p := n.peers[server]
		transferring := p.noteTraffic(received, delivered, now)
		due := p.up && !p.flow.echoing && (transferring || waitedFor[p])
		if due {
			p.flow.echoing = true
			p.flow.echoSent = now
		}
		n.mu.Unlock()
		if due {
			n.call(server, &frame{kind: kindProbe}, callTicks, func(answer *frame) { n.endEcho(p, answer != nil) })
		}
	}
}

// noteTraffic reports whether the server is sending more than chatter.
func (p *peer) noteTraffic(received, delivered, now uint64) (transferring bool) {
	f := &p.flow
	arrived := received - min(received, f.received)
	if arrived > 0 && p.up {
		p.heard = max(p.heard, now-1)
	}
	transferring = arrived > chatterBytes || arrived > 0 && now-f.framed > pingTicks+1
	if transferring || delivered != f.delivered { // a transfer also holds up the news of what was delivered
		f.moved = now
	}
	f.received = received
	f.delivered = delivered
	if f.echoing && now-f.echoSent >= congestedTicks && now-f.moved < congestedTicks {
		f.congested = now
	}
	return transferring
}

// endEcho starts the clock of the calls that were sent before an answered echo, since the server has those now.
func (n *Node) endEcho(p *peer, answered bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p.flow.echoing = false
	if !answered {
		return
	}
	p.flow.echoed = p.flow.echoSent
	for id, c := range n.calls {
		if c.peer == p && c.arrived == 0 && c.sent < p.flow.echoSent {
			c.arrived = n.ticks
			n.calls[id] = c
		}
	}
}

// expired reports whether a call has had its time, not counting that in the queues of the link. The caller holds
// Node.mu.
func (c *call) expired(now uint64) bool {
	if f := &c.peer.flow; !f.stalled(now) {
		return c.arrived > 0 && f.echoed >= c.arrived+c.ticks
	}
	return now > c.sent+c.ticks
}

// congested reports whether frames to or from a server that is up have waited in a queue within the given time.
func (n *Node) congested(server string, within time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.peers[server]
	return p != nil && p.up && p.flow.congested > 0 && n.ticks-p.flow.congested <= uint64(within/tickInterval)
}

// waitsForNetwork reports whether a congested link to a voter may be what holds up a commit.
func (in *instance) waitsForNetwork(members membership) bool {
	for _, m := range members.list {
		if m.voter && in.group.node.congested(m.Server, commitLimit) {
			return true
		}
	}
	return false
}

// awaitHeartbeat sends a heartbeat and waits for the answer. It stops waiting if that is held up by a congested link,
// so that the library's lease does not end. Nothing but liveness depends on the lease.
func (in *instance) awaitHeartbeat(to Member, f *frame) (answer *frame, congested bool) {
	g, answered := in.group, make(chan *frame, 1)
	g.call(in.disk, to, f, callTicks, func(answer *frame) { answered <- answer })
	ticker := time.NewTicker(keepAliveInterval)
	defer ticker.Stop()
	for {
		select {
		case answer := <-answered:
			return answer, false
		case <-in.ctx.Done():
			return nil, false
		case <-ticker.C:
			if g.node.congested(to.Server, keepAliveInterval) {
				return nil, true
			}
		}
	}
}

// keepLeader repeats the leader's last heartbeat to the library while the next one is held up by a congested link.
func (in *instance) keepLeader() {
	in.mu.Lock()
	leader := in.claimedBy
	term := in.claimedTerm
	heard := in.heard
	claimed := in.lastLeader != ""
	in.mu.Unlock()
	if claimed && time.Since(heard) > keepAliveInterval && in.group.node.congested(leader.Server, keepAliveInterval) {
		in.pass(request{}, in.appendRequest(rpcHeader(leader), &frame{kind: kindAppend, term: term}))
	}
}
