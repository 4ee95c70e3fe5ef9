package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/errorreply"
	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// respondIn sends the server's own response to a request of an account.
func (s *Source) respondIn(a *Account, reply, block, body []byte) {
	response := BuildMessage(nil, a.name, reply, nil, block, body)
	response.MarkDelegated()
	to := &matchEntry{scope: &importScope{account: a}}
	to.buildInScope(s, response.Subject)
	to.services = nil
	s.deliver(to, &response)
}

// respond is respondIn from a source of its own, which also reaches the connection that the request came from.
func (d *Dispatcher) respond(a *Account, reply, block, body []byte) {
	responder := newServiceSource(d, a)
	defer responder.Close()
	response := BuildMessage(nil, a.name, reply, nil, block, body)
	response.MarkDelegated()
	responder.Publish(&response)
}

// refuseCopy answers a forwarded message or a dead letter of which the hooks of a service import have left nothing.
// Its consumer would take silence for an outage.
func (im *importer) refuseCopy(m *Message) {
	s := im.source
	if !m.expectsResponse() || !forward.IsCopy(m.Header()) {
		return
	}
	r, rejected := m.transformed.rejection()
	if rejected && s.isConnection() && !s.isLeaf() { // reportRejection answers it
		return
	}
	if rejected && s.isLeaf() && s.hasReceiverBehindLeaf(m.Subject) { // whose response this could overtake
		return
	}
	if !rejected {
		r = forward.DroppedBy("a transform between accounts")
	}
	payload, headerSize := errorreply.Rejection(m.Subject, r.Error(), r.Kind)
	s.dispatcher.respond(m.transformed.entry.account(s), m.Reply, payload[:headerSize], payload[headerSize:])
}

// rejectLeafRequest answers a rejected request of a leaf node connection. It sends nothing if the other side has a
// receiver of its own, whose response the rejection could overtake.
func (p *Publisher) rejectLeafRequest(name, reply []byte, r rejection.Rejection) {
	if _, _, isCopy := mqttcopy.CutStream(name); isCopy { // publishCopy has the stream answer it
		return
	}
	s := &p.source
	awaited := p.FindReplySubscription(reply) != nil && !peerproto.IsAck(reply)
	if !awaited || !s.own.headers.Load() || !s.leaf.Gate.MaySend(reply, "") || s.hasReceiverBehindLeaf(name) {
		return
	}
	payload, headerSize := errorreply.Rejection(name, r.Error(), r.Kind)
	peer := s.own.peer
	frame := peer.Dialect.AppendMessageLine(nil, peerproto.AppendPrefix(nil, "", reply),
		&peerproto.MessageLine{HeaderSize: headerSize, Size: len(payload)})
	if limits := peer.Limits(); len(frame) > limits.Line || len(payload) > limits.Payload {
		return
	}
	if s.own.logged.Load() {
		peer.Log(s.account.name, frame, payload)
	}
	s.own.Outbox().Post(slices.Concat(frame, payload, []byte("\r\n")))
}

// hasReceiverBehindLeaf reports whether the other side of the source's connection, or its cluster, wants a subject.
func (s *Source) hasReceiverBehindLeaf(name []byte) bool {
	found := &s.matcher.result
	s.account.interest.Match(subject.View(name), found)
	return anySubscription(found, func(sub *Subscription) bool { return sub.target == s.own || s.fromCluster(sub) })
}
