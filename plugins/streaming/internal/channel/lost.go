package channel

import (
	"fmt"

	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// A lost message is passed over, but stays pending without taking room under the limit of messages in flight. It is
// read again after each ack wait, and so is delivered if it is repaired. A message that is too large to be sent is
// treated alike, and is delivered if max_payload is raised.

// maxPendingLost is the number of pending messages from which on a group waits at lost ones. It bounds the memory.
const maxPendingLost = 1 << 22

// lostRange returns the lost messages at which a read has failed, or zeros for any other result.
func lostRange(err error) (first, last uint64) {
	if lost, ok := engine.LostRange(err); ok {
		return lost.First, lost.Last
	}
	return jsclient.LostRange(err)
}

// passLostLocked moves a group past a range of lost messages.
func (d *deliverer) passLostLocked(g *group, first, last uint64) {
	s := g.choose(false)
	if s == nil {
		return
	}
	if g.pending.live >= maxPendingLost {
		d.failed = true
		return
	}
	if g.pending.live == 0 {
		g.due = never
	}
	g.lastSent = max(g.lastSent+1, first) - 1
	for end := min(last, g.lastSent+maxPageMessages); g.lastSent < end; {
		g.lastSent++
		g.pending.add(pending{seq: g.lastSent, holder: s})
		d.deferLostLocked(g, g.pending.find(g.lastSent))
	}
	g.changed = true
	d.Wake()
}

func (d *deliverer) deferLostLocked(g *group, p *pending) {
	p.setLost(true)
	p.deadline = d.now + int64(p.holder.ackWait)
	g.due = min(g.due, p.deadline)
}

func (d *deliverer) deferOversizedLocked(g *group, p *pending) {
	if !p.lost {
		d.shared.Log.Error(fmt.Sprintf("Message %q:%d stays pending for client %q, because its delivery exceeds %d "+
			"bytes: raise max_payload of the NATS server", d.name, p.seq, p.holder.clientID, d.maxSize))
	}
	d.deferLostLocked(g, p)
}

func (p *pending) setLost(lost bool) {
	switch {
	case lost && !p.lost:
		p.holder.lost++
	case !lost && p.lost:
		p.holder.lost--
	}
	p.lost = lost
}
