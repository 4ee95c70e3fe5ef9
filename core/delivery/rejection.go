package delivery

import (
	"github.com/trellismq/trellis/core/delivery/errorreply"
	"github.com/trellismq/trellis/core/delivery/forward"
)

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
	if !m.expectsResponse() || !forward.IsCopy(m.Header()) {
		return
	}
	r, rejected := m.transformed.rejection()
	if rejected && im.from.isConnection() && !im.from.isLeaf() { // reportRejection answers it
		return
	}
	if rejected && im.from.isLeaf() && im.builder.hasReceiverBehindLeaf(m.Subject) {
		// This could overtake that receiver's response.
		return
	}
	if !rejected {
		r = forward.DroppedBy("a transform between accounts")
	}
	payload, headerSize := errorreply.Rejection(m.Subject, r.Error(), r.Kind)
	a := m.transformed.entry.account(im.from)
	im.from.dispatcher.respond(a, m.Reply, payload[:headerSize], payload[headerSize:])
}
