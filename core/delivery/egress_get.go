package delivery

import (
	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/transform"
)

// deliverGet is deliver for the response to a get. Hooks match and change the stored message in it.
func (dl *deliverer) deliverGet(e *matchEntry, m *Message) bool {
	if dl.batch.stagesActive() && dl.from.sendsFor != forBacklog { // a backlog holds only what has been screened
		m = dl.egress.screenReply(e, m)
		if m.kind != verdict.GetResponse {
			return dl.deliver(e, m)
		}
	}
	if e.mayJoinBatch() {
		get := m.parseGet()
		hooksApply := get != nil && e.hooksApplyToStored(dl.from, get.Stored.Subject, get.Stored.Header)
		if get == nil && e.hooked || hooksApply {
			return dl.egress.addItem(e, m, get).accepted
		}
	}
	dl.output.endRun()
	return dl.deliverEach(e, m).accepted
}

// screenReply returns the response to a get as it may be published on the subject of e. A response passes no
// publish transform, so a requester could use it to put its own message on a subject that one guards.
//
// It is refused if the transform names that subject. One that selects everything also selects the inboxes of clients
// with a prefix of their own, so these responses only lose the headers that it might have vouched for.
func (eg *egress) screenReply(e *matchEntry, m *Message) *Message {
	if reserved.Inbox.Covers(e.subject) {
		return m
	}
	account := e.account(eg.from).name
	stages := eg.batch.pipeline.For(transform.OnPublish, account)
	for i := range stages {
		stage := &stages[i]
		if !stage.Selects(account, e.subject) {
			continue
		}
		get := m.parseGet()
		switch {
		case get == nil:
			return m
		case stage.SelectsByName(account, e.subject):
			report := withheld.NewRejection(stage.Name, "a stored message cannot be sent to this reply subject", true)
			block, body := get.Refusal(&report)
			m = eg.rebuilt(m, block, body)
			m.setReply(nil)
			return m
		case stage.Reads&transform.Publisher != 0 && !stage.Selects(account, get.Stored.Subject):
			stored := get.Stored
			stored.Header = header.AppendWithout(nil, stored.Header, func(name []byte) bool {
				return !header.HasPrefix(name, "Nats-", "KV-") && !origin.IsField(name)
			})
			block, body := get.With(&stored)
			m = eg.rebuilt(m, block, body)
		}
	}
	return m
}

// eachResponse calls send with each response that takes the place of m after the hooks of d.
func (eg *egress) eachResponse(d *destination, m *Message, send func(*Message, *pipeline.Item)) {
	it, sent := m.transformed, 0
	respond := func(mark, block, body []byte) {
		response := eg.rebuilt(m, block, body)
		response.setReply(mark)
		send(response, &pipeline.Item{})
	}
	it.outputsOf(d.hook).each(func(item *pipeline.Item) {
		if sent == 0 || !it.get.Single() {
			result := item.Message
			if item.Changed&transform.Subject == 0 { // a transform sees a copy under its original subject
				result.Subject = it.get.Stored.Subject
			}
			if item.Changed&transform.Header != 0 { // so that the console knows it for a mask
				result.Header = origin.NoteRemoval(it.get.Stored.Header, result.Header)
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
	next.setReply(nil)
	next.replyPrefix = nil
	return next
}

// rebuilt returns a copy of m with another header block and body.
func (eg *egress) rebuilt(m *Message, block, body []byte) *Message {
	built := BuildMessage(eg.batch.arena.Alloc(MessageSize(nil, nil, block, body)), "", nil, nil, block, body)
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
