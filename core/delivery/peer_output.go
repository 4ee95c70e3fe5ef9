package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// peerOutput turns messages into frames for other servers, within their limits and with the marks that they know. Its
// only state is the peerFrame of each match entry.
type peerOutput struct {
	from     *profile
	feedback *feedback
	builder  *entryBuilder
	output   *output
	egress   *egress
	splitter *splitter
	tracer   *tracer
}

// offerPeer sends m to a peer, or adds d to its frame, which sendFrames sends. It refuses m if that is too large.
func (po *peerOutput) offerPeer(d *destination, m *Message) offerResult {
	if d.mayExceed(m, d.sub.key) {
		if cause := po.refuseExcess(d, m); cause != "" {
			return offerResult{excess: cause}
		}
	}
	f := d.frame
	switch {
	case f == nil:
		po.sendToPeer(d, m)
		return offerResult{accepted: true}
	case f.first == nil:
		f.first, f.queues = d, f.queues[:0]
		if f.groupsOnly {
			f.queues = append(f.queues, d.sub.queue...)
		}
	default:
		po.output.countFor(d, 1)
	}
	if len(f.queues) > 0 { // plain destinations come first
		f.queues = append(f.queues, ' ')
	}
	f.queues = append(f.queues, d.sub.queue...)
	return offerResult{accepted: true}
}

func (po *peerOutput) sendFrames(e *matchEntry, m *Message) {
	for _, f := range e.peers {
		if d := f.first; d != nil {
			f.first = nil
			po.sendToPeer(d, m)
		}
	}
}

func (po *peerOutput) sendToPeer(d *destination, m *Message) {
	if d.sub.target.peer.Leaf != nil {
		po.sendToLeaf(d, m)
	} else {
		po.stageForPeer(d, m)
	}
}

// sendToLeaf sends m, or what the hooks of d made of it.
func (po *peerOutput) sendToLeaf(d *destination, m *Message) {
	if m.transformed != nil && d.hookFor(m) != d.hook {
		d = new(*d)
		d.count = 0
		d.hook = d.hookFor(m)
	}
	if m.transformed.outputsOf(d.hook) != nil {
		po.sendOutputsToLeaf(d, m)
		return
	}
	if d.sub.target.shifts.Load() != nil {
		m = po.egress.renumber(d, m)
	}
	po.stageForLeaf(d, m)
}

func (po *peerOutput) stageForLeaf(d *destination, m *Message) {
	m = d.copyForLeaf(m)
	if m == nil {
		return
	}
	link := d.sub.target.peer.Leaf
	if len(m.Reply) > 0 {
		link.Gate.Sending(m.Reply)
	}
	if m.HeaderSize > 0 && link.RemoteAccount != "" && (m.requester != nil || po.from.isRouteOrGateway()) {
		m = withRequestAccount(m, link.RemoteAccount)
	}
	po.stageForPeer(d, m)
}

func (po *peerOutput) stageForPeer(d *destination, m *Message) {
	if m.kind == verdict.GetResponse && !d.sub.target.peer.MarkedGets {
		m = po.egress.unmarked(m)
	}
	if po.tracer.current != nil {
		if m = po.tracer.traceHop(d, m); m == nil {
			return
		}
	}
	if d.mayExceed(m, d.queueList()) {
		po.stageLarge(d, m)
	} else {
		po.stageFrame(d, m)
	}
}

// stageFrame stages a message that is within the peer's limits.
func (po *peerOutput) stageFrame(d *destination, m *Message) {
	if len(m.trail) > 0 && d.sub.target.peer.Reroutes && len(d.queueList()) > 0 {
		d = d.withQueues(m.trail.Append(bytes.Clone(d.queueList())))
	}
	if m.needsDelegatedMark() && d.sub.target.peer.Delegated {
		d = d.withQueues(peerproto.AppendDelegated(bytes.Clone(d.queueList())))
	}
	if m.audience != peerproto.Everyone && d.sub.target.peer.Audiences && !d.otherCluster {
		d = d.withQueues(m.audience.Append(bytes.Clone(d.queueList())))
	}
	if po.splitter.current != nil { // its mark comes last, because the peer cuts that first
		d = po.splitter.partFor(d, m)
		if d == nil {
			return
		}
	}
	if t := d.sub.target; t.logged.Load() {
		line, payload := d.appendPeerLine(nil, m)
		t.peer.Log(d.sub.account.name, line, payload)
	}
	po.output.stage(d, m)
}

// sendControl sends a peer a marked frame that is for no subscriber.
func (po *peerOutput) sendControl(to *Target, a *Account, mark split.Mark, m *Message) {
	d := po.builder.directTo(new(matchEntry), to, a, m.Subject)
	d.frame = &peerFrame{queues: mark.Append(nil)}
	po.stageFrame(d, m)
}

// withRequestAccount returns m with the account in its request info replaced, if it has such a header.
func withRequestAccount(m *Message, account string) *Message {
	value := requestinfo.WithAccount(m.Header(), account)
	if value == "" {
		return m
	}
	return new(m.withHeader(requestinfo.Field, value))
}

// queueList returns the groups that the current message's frame for a peer names.
func (d *destination) queueList() []byte {
	if d.frame != nil {
		return d.frame.queues
	}
	return d.sub.key
}

// withQueues returns a destination like d whose frame has another queue list.
func (d *destination) withQueues(queues []byte) *destination {
	marked := *d
	marked.count = 0
	marked.frame = &peerFrame{queues: queues}
	return &marked
}

// appendPeerFrame appends m for a peer.
func (d *destination) appendPeerFrame(dst []byte, m *Message) []byte {
	t, hasHeader := d.staged.target, m.HeaderSize > 0
	t.peer.NoteMessage(d.sub.account.name, m)
	if m.Tail != nil && d.frame == nil && m.StoredSubject == nil && (!hasHeader || t.headers.Load()) && tailReuse &&
		!peerproto.HasOrigin(d.prefix) && (len(m.Reply) == 0 || t.peer.Gateway == nil) {
		switch queue := d.sub.queue; {
		case queue == "":
			return append(t.peer.Dialect.AppendVerb(dst, d.prefix, hasHeader), m.Tail...)
		case len(m.Reply) == 0:
			dst = append(t.peer.Dialect.AppendVerb(dst, d.prefix, hasHeader), "| "...)
			return append(append(append(dst, queue...), ' '), m.Tail...)
		}
	}
	dst, payload := d.appendPeerLine(dst, m)
	return append(append(dst, payload...), "\r\n"...)
}

// appendPeerLine appends the control line of m for a peer, and returns the payload that must follow.
func (d *destination) appendPeerLine(dst []byte, m *Message) (extended, payload []byte) {
	t := d.staged.target
	line := peerproto.MessageLine{
		Reply: m.Reply, ReplyPrefix: d.replyPrefix(m), Queues: d.queueList(), Stored: m.StoredSubject,
		HeaderSize: m.HeaderSize,
	}
	if payload = m.Payload; !t.headers.Load() {
		line.HeaderSize, payload = 0, m.Body()
	}
	line.Size = len(payload)
	return t.peer.Dialect.AppendMessageLine(dst, d.prefix, &line), payload
}
