package delivery

import (
	"github.com/trellismq/trellis/internal/core/getresponse"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// deliverGet is deliver for the response to a get. Hooks match and change the stored message in it.
func (s *Source) deliverGet(e *matchEntry, m *Message) bool {
	if len(e.hooks) > 0 {
		get := getresponse.Parse(m.Reply, m.Header(), m.Body())
		if get == nil && e.hooked || get != nil && e.hooksApplyToGet(s, get.Stored.Subject) {
			return s.egress.addItem(e, m, get)
		}
	}
	s.output.endRun()
	return s.deliverEach(e, m)
}

// hooksApplyToGet is hooksApplyTo for a message that may be one of MQTT's copies.
func (e *matchEntry) hooksApplyToGet(s *Source, stored []byte) bool {
	applies := func(name []byte) bool { return e.hooksApplyTo(s, name) }
	return applies(stored) || mqttcopy.AnyOriginal(stored, applies)
}

// eachResponse calls send with each response that takes the place of m after the hooks of d.
func (eg *egress) eachResponse(d *destination, m *Message, send func(*Message, *pipeline.Item)) {
	it, sent := m.transformed, 0
	respond := func(mark, block, body []byte) {
		response := eg.rebuilt(m, block, body)
		response.Reply = mark
		send(response, &pipeline.Item{})
	}
	it.outputsOf(d.hook).each(func(item *pipeline.Item) {
		if sent == 0 || !it.get.Single() {
			result := item.Message
			if item.Changed&transform.Subject == 0 { // a transform sees a copy under its original subject
				result.Subject = it.get.Stored.Subject
			}
			block, body := it.get.With(&result)
			respond(m.Reply, block, body)
		}
		sent++
	})
	if sent > 0 {
		return
	}
	if block, body := it.get.Refusal(it.reportAt(d.hook)); block != nil || body != nil {
		respond(nil, block, body)
	}
}

// unmarked returns the response to a get as its requester expects it. It is valid until the next call.
func (eg *egress) unmarked(m *Message) *Message {
	if getresponse.DeclinesHeaders(m.Reply) {
		m = eg.rebuilt(m, nil, getresponse.WithoutHeaders(m.Reply, m.Body()))
	}
	next := eg.copyOf(m)
	next.Reply, next.replyPrefix = nil, nil
	return next
}

// rebuilt returns a copy of m with another header block and body.
func (eg *egress) rebuilt(m *Message, block, body []byte) *Message {
	built := BuildMessage(eg.source.arena.Alloc(MessageSize(nil, nil, block, body)), "", nil, nil, block, body)
	next := *m
	next.HeaderSize, next.Payload = built.HeaderSize, built.Payload
	next.Tail, next.transformed = nil, nil
	return &next
}

// copyOf returns a copy of m to be changed for one receiver. It is valid until the next call.
func (eg *egress) copyOf(m *Message) *Message {
	if eg.scratch == nil {
		eg.scratch = new(Message)
	}
	*eg.scratch = *m
	eg.scratch.Tail = nil
	return eg.scratch
}
