package delivery

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/errorreply"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// A peer closes a connection that brings a frame beyond its limits, which loses everybody's messages. So no such frame
// is sent: that one message fails, and its sender or requester learns why.

const (
	// lineOverhead exceeds what a control line adds to its prefix, reply, stored subject and queue groups.
	lineOverhead = 64 + split.MaxMarkSize + peerproto.DelegatedMarkSize
	// refusalLogInterval is the least time between two log lines about messages that one peer cannot take.
	refusalLogInterval = time.Second
)

var peerKindNames = [NumKinds]string{KindRouter: "route", KindGateway: "gateway", KindLeaf: "leafnode connection"}

// Limits returns what the peer accepts.
func (p *Peer) Limits() peerproto.Limits { return *p.limits.Load() }

// SetLimits records what the peer accepts. It must precede [Target.SetPeer]. A later change needs an Invalidate of the
// accounts' interest.
func (p *Peer) SetLimits(l peerproto.Limits) { p.limits.Store(&l) }

// findSafeSize sets the size of payload and reply up to which every peer among the destinations takes a message.
func (e *matchEntry) findSafeSize() {
	e.safeSize = math.MaxInt
	if !e.hasPeers {
		return
	}
	consider := func(destinations []destination) {
		for i := range destinations {
			if d := &destinations[i]; d.sub.target.peer != nil {
				l := d.sub.target.peer.limits.Load()
				e.safeSize = min(e.safeSize, l.Payload, l.Line-len(d.prefix)-len(d.sub.key)-lineOverhead)
			}
		}
	}
	consider(e.plain)
	for i := range e.queues {
		consider(e.queues[i].members)
	}
}

// lineSize returns an upper bound for the control line of m with a list of queue groups.
func (d *destination) lineSize(m *Message, queues []byte) int {
	return len(d.prefix) + len(m.Reply) + len(m.StoredSubject) + len(queues) + m.trail.MarkSize() + lineOverhead
}

// mayExceed is a quick check whether m may be beyond the limits of d's peer.
func (d *destination) mayExceed(m *Message, queues []byte) bool {
	l := d.sub.target.peer.limits.Load()
	return len(m.Payload) > l.Payload || d.lineSize(m, queues) > l.Line
}

// excess describes the limit of d's peer that m exceeds, or returns "".
func (po *peerOutput) excess(d *destination, m *Message, queues []byte) string {
	t := d.sub.target
	l := t.peer.limits.Load()
	if size := d.lineSize(m, queues); size > l.Line {
		return fmt.Sprintf("subjects of %d bytes exceed the maximum control line of a %s, %d bytes",
			size-lineOverhead, peerKindNames[t.kind], l.Line)
	}
	size, limit := len(m.Payload), l.Message
	if !t.headers.Load() {
		size -= m.HeaderSize
	}
	if po.from.kind == KindClient && min(size, po.publishedSize(m)) > l.Payload {
		limit = l.Payload
	}
	if size > limit {
		return fmt.Sprintf("message of %d bytes exceeds the maximum payload of a %s, %d bytes",
			size, peerKindNames[t.kind], limit)
	}
	return ""
}

// publishedSize returns the size of a client's message. It leaves the header out if this server may have added to it.
func (po *peerOutput) publishedSize(m *Message) int {
	if m.requester != nil || po.tracer.current != nil || po.from.isMQTT() {
		return len(m.Body())
	}
	return len(m.Payload)
}

// refuseExcess returns why d's peer cannot take m, which then counts as not accepted, or "" if it can. A response is
// let through, because stageLarge sends an error in its place. So is a message that a transform replaces.
func (po *peerOutput) refuseExcess(d *destination, m *Message) string {
	if isResponse(m) || m.transformed.outputsOf(d.hook) != nil {
		return ""
	}
	cause := po.excess(d, m, d.sub.key)
	if cause != "" {
		po.splitter.notePartLost(d, m)
		po.logExcess(d, m, cause)
	}
	return cause
}

// reportExcess tells the sender of m that a peer could not take it, and reports whether m counts as accepted. A request
// that no receiver has accepted gets a response.
func (dl *deliverer) reportExcess(e *matchEntry, m *Message, cause string, accepted bool) bool {
	switch {
	case dl.from.isMQTT():
	case !accepted && len(m.Reply) > 0 && !peerproto.IsAck(m.Reply):
		dl.respondIn(e.account(dl.from), m.Reply, errorreply.TooLarge(cause), nil)
		return true
	case dl.from.kind == KindClient && dl.from.isConnection() && e.scope == nil:
		dl.from.sender.Rejected(m.Subject, nil, rejection.Refused.Because(cause).At("another server"))
	}
	return accepted
}

// stageLarge is stageFrame for a message that may exceed the peer's limits.
func (po *peerOutput) stageLarge(d *destination, m *Message) {
	queues := d.queueList()
	if d.frame != nil && d.lineSize(m, queues) > d.sub.target.peer.limits.Load().Line && po.excess(d, m, nil) == "" {
		po.stageInParts(d, m)
		return
	}
	cause := po.excess(d, m, queues)
	if cause == "" {
		po.stageFrame(d, m)
		return
	}
	po.splitter.notePartLost(d, m)
	po.logExcess(d, m, cause)
	if isResponse(m) {
		if failure := failedResponse(m, cause); po.excess(d, failure, queues) == "" {
			po.stageFrame(d, failure)
		}
	}
}

// stageInParts sends a message whose queue groups do not fit into one control line. Each further frame would reach
// the plain subscribers again, unless it can be marked.
func (po *peerOutput) stageInParts(d *destination, m *Message) {
	f, p := d.frame, d.sub.target.peer
	groups, marked := bytes.Split(bytes.Clone(f.queues), []byte{' '}), f.groupsOnly
	if marked {
		groups = groups[1:]
	}
	room := p.limits.Load().Line - d.lineSize(m, nil)
	for first := true; len(groups) > 0; first = false {
		var n int
		f.queues, n = peerproto.AppendQueues(f.queues[:0], groups, marked, room)
		if !first && (n == 0 || !marked && d.sub.queue == "") {
			cause := fmt.Sprintf("the names of %d queue groups do not fit into the control line", len(groups))
			po.logExcess(d, m, cause)
			return
		}
		if n > 0 || d.sub.queue == "" {
			po.stageFrame(d, m)
		}
		groups, marked = groups[n:], f.groupsOnly || p.takesGroupsOnly()
	}
}

func (po *peerOutput) logExcess(d *destination, m *Message, cause string) {
	t, now := d.sub.target, po.from.link.BatchTime
	po.from.dispatcher.drops.Count(drops.TooLarge, 1)
	last := t.peer.excessLogged.Load()
	if now-last >= int64(refusalLogInterval) && t.peer.excessLogged.CompareAndSwap(last, now) {
		po.from.dispatcher.config.Log.Errorf("A message on %.256q in account %q is not sent to %.256q: %s",
			m.Subject, d.sub.account.name, t.peer.Name, cause)
	}
}

// isResponse reports whether m is recognisable as the response to a request.
func isResponse(m *Message) bool {
	if len(m.Reply) > 0 {
		return m.kind == verdict.GetResponse
	}
	return errorreply.IsResponse(m.Subject, m.Header(), m.Body())
}

// failedResponse returns the error that takes the place of a response.
func failedResponse(m *Message, cause string) *Message {
	block, body := errorreply.InPlaceOf(m.Body(), cause)
	return new(BuildMessage(nil, m.Account, m.Subject, nil, block, body))
}
