package transport

import (
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
)

const (
	// window is the most unacknowledged bytes on the way to one server. It is far below a route's pending limit.
	window = 8 << 20
	// ackThreshold is how many received bytes are acknowledged without waiting for a packet in the other direction.
	ackThreshold = window / 8
	// maxQueued is how many bytes may wait for credit before the link is reset.
	maxQueued = 256 << 20
	// maxSilentTicks resets a link. Ticks are counted, not time, so that a server that was paused blames nobody else.
	maxSilentTicks = 10
	// maxIdleTicks is how long a link may send nothing before it pings. The consensus layer's pings come more often.
	maxIdleTicks = 2
	// maxDownTicks removes a link whose server has not been heard for ten minutes.
	maxDownTicks = 1200
)

// link is the connection to the server of one name. It outlives that server's restarts.
type link struct {
	transport *Transport
	name      string
	wake      chan struct{}
	removed   chan struct{} // closed when the transport has forgotten the link

	incoming assembler   // guarded by Transport.receiving
	refused  atomic.Bool // the server's current session is shut out; written under Transport.receiving

	mu             sync.Mutex
	session        uint64
	subject        []byte
	generation     uint64
	peerGeneration uint64 // the highest one heard
	heard          bool   // a packet has arrived in this generation
	up             bool   // both sides know both generations
	overflowed     bool
	dropped        bool // a consensus frame was not sent
	helloDue       bool // the server may not know this one's session
	pingDue        bool
	idleTicks      int // since a packet was sent
	silentTicks    int
	queue          sendQueue
	sent, acked    uint64 // positions in the outgoing stream
	received       uint64 // position in the incoming stream
	reported       uint64 // the last value of received that was sent
	// Bytes of all connections together.
	totalReceived, totalAcked uint64
}

func (l *link) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// enqueue reports whether the link has taken the frame.
func (l *link) enqueue(c channel, parts [][]byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.up || l.overflowed {
		l.dropped = l.dropped || c == channelConsensus
		return false
	}
	l.overflowed = l.queue.size > maxQueued || frameSize(parts) > maxFrameSize
	if !l.overflowed {
		l.queue.push(c, parts...)
	}
	l.signal()
	return !l.overflowed
}

func (l *link) isUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.up
}

// write sends packets until the link is removed or the transport is closed.
func (l *link) write() {
	t := l.transport
	var buffer []byte
	out := make([]broker.Outgoing, 1)
	for {
		select {
		case <-l.wake:
		case <-l.removed:
			return
		case <-t.ctx.Done():
			return
		}
		for {
			l.mu.Lock()
			buffer = l.nextPacketLocked(buffer[:0])
			out[0] = broker.Outgoing{Subject: l.subject, Body: buffer}
			generation := l.generation
			up := l.up
			overflowed := l.overflowed
			l.mu.Unlock()
			if overflowed {
				l.resetGeneration(generation, "too much data waits for it")
				continue
			}
			if len(buffer) == 0 || t.endpoint.Send(out) != nil {
				break
			}
			if up && !out[0].Reached {
				l.resetGeneration(generation, "no route leads to it")
			}
		}
	}
}

// nextPacketLocked appends the next packet to b, if one is due.
func (l *link) nextPacketLocked(b []byte) []byte {
	if l.helloDue {
		l.helloDue = false
		return l.transport.appendHello(b)
	}
	size := min(l.queue.size, window-int(l.sent-l.acked), l.transport.packetSize-dataHeaderSize)
	if size == 0 && !l.pingDue && l.received-l.reported < ackThreshold {
		return b
	}
	p := packet{
		kind: kindData, session: l.transport.session, generation: l.generation, offset: l.sent, acked: l.received,
	}
	if l.heard {
		p.peerGeneration = l.peerGeneration
	}
	l.sent += uint64(size)
	l.reported = l.received
	l.pingDue = false
	l.idleTicks = 0
	return l.queue.appendTo(p.appendTo(b), size)
}

// ping sends a packet, even an empty one.
func (l *link) ping() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pingDue = true
	l.signal()
}

// downTicks returns for how long a link that is down has been silent, or 0 if it is up.
func (l *link) downTicks() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.up {
		return 0
	}
	return l.silentTicks
}

// tick keeps a link alive that has nothing to send, and resets it after silence.
func (l *link) tick() {
	l.mu.Lock()
	l.silentTicks++
	up := l.up
	silent := l.silentTicks > maxSilentTicks
	generation := l.generation
	l.idleTicks++
	idle := l.idleTicks > maxIdleTicks
	l.mu.Unlock()
	if up && silent {
		l.resetGeneration(generation, "it is silent")
	} else if up && idle {
		l.ping()
	}
}

// resetGeneration is reset, unless the link has been reset since the given generation.
func (l *link) resetGeneration(generation uint64, reason string) {
	l.transport.receiving.Lock()
	defer l.transport.receiving.Unlock()
	l.mu.Lock()
	current := l.generation == generation
	l.mu.Unlock()
	if current {
		l.reset(reason)
	}
}

// reset begins a new generation. The caller holds Transport.receiving.
func (l *link) reset(reason string) {
	l.mu.Lock()
	l.generation = l.transport.generations.Add(1)
	l.heard = false
	wasUp := l.disconnectLocked()
	l.mu.Unlock()
	if wasUp {
		l.transport.linkDown(l.name, reason)
	}
}

// disconnectLocked discards both streams. The caller also holds Transport.receiving.
func (l *link) disconnectLocked() (wasUp bool) {
	wasUp = l.up
	l.up = false
	l.overflowed = false
	l.pingDue = true
	l.queue = sendQueue{}
	l.incoming = assembler{}
	l.sent = 0
	l.acked = 0
	l.received = 0
	l.reported = 0
	l.signal()
	return wasUp
}

// receive handles a data packet. The caller holds Transport.receiving.
func (l *link) receive(p *packet) {
	if !l.handshake(p) {
		return
	}
	l.mu.Lock()
	inOrder := p.offset == l.received && p.acked >= l.acked && p.acked <= l.sent
	if inOrder {
		l.received += uint64(len(p.body))
		l.totalReceived += uint64(len(p.body))
		l.totalAcked += p.acked - l.acked
		if l.queue.size > 0 && p.acked > l.acked || l.received-l.reported >= ackThreshold {
			l.signal()
		}
		l.acked = p.acked
		l.silentTicks = 0
	}
	l.mu.Unlock()
	if !inOrder {
		l.reset("a packet was lost")
	} else if err := l.incoming.feed(p.body, l.deliver); err != nil {
		l.reset(err.Error())
	} else if l.refused.Load() {
		l.reset("it is refused")
	}
}

// handshake follows the generations in a packet, and reports whether it belongs to the current connection.
func (l *link) handshake(p *packet) bool {
	var wentDown, cameUp, dropped bool
	l.mu.Lock()
	if p.generation > l.peerGeneration {
		wentDown = l.disconnectLocked()
		l.peerGeneration = p.generation
	}
	known := p.generation == l.peerGeneration
	current := known && p.peerGeneration == l.generation
	if known && (!l.heard || current && !l.up) {
		l.heard = true
		l.pingDue = true
		l.signal()
	}
	l.mu.Unlock()
	if wentDown {
		l.transport.linkDown(l.name, "it has reset the link")
	}
	if current {
		l.mu.Lock()
		cameUp = !l.up
		dropped = l.dropped
		if cameUp {
			l.up = true
			l.dropped = false
			l.pingDue = true
			l.signal()
		}
		l.mu.Unlock()
	}
	if cameUp {
		l.transport.linkUp(l.name, dropped)
	}
	return current
}

func (l *link) deliver(f frame) {
	switch t := l.transport; {
	case l.refused.Load():
		// The frame is in the same packet as the one that has led to the refusal.
	case f.channel == channelCall:
		t.calls.receive(l.name, f.data)
	case f.channel == channelConsensus && t.onFrame != nil:
		t.onFrame(l.name, f.data)
	}
}
