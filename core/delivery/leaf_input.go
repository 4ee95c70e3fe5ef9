package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/errorreply"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// leafInput screens the messages of a leaf node connection, and finds the share of each that falls to this server.
type leafInput struct {
	from    *profile
	batch   *sourceBatch
	builder *entryBuilder
	matcher *matcher

	mqttForms        *mqttcopy.Forms // nil until countMQTTForm needs it
	storedLogged     bool            // a forbidden stored subject has been logged
	delegationLogged bool            // so has a forbidden subject in a request
}

// PublishFromLeaf is Publish for a message that is for the plain subscribers and for the groups in queues. The gate
// judges the subject as sent; the sender's UseResponse and DeniedSubject deal with a refusal.
func (p *Publisher) PublishFromLeaf(m *Message, queues []byte) netio.Status {
	s := &p.source
	if status, marked := p.publishMarked(m, queues); marked {
		return status
	}
	queues, m.delegated = s.from.peer.peer.cutDelegatedMark(queues)
	m.trail, queues = s.from.peer.peer.cutTrail(queues)
	s.peerInput.takeReplyPrefix(m)
	s.batch.classify(m)
	m.schedules = m.HeaderSize > 0 && s.from.isHub() && !m.kind.IsStored() &&
		bytes.Contains(m.Header(), []byte(scheduleSourceField))
	m.anonymous = false
	if m.HeaderSize > 0 && s.publishCheck.hasForgedMark(m) {
		*m = *m.withoutMark()
	}
	if s.batch.stagesActive() && s.from.isHub() {
		s.publishCheck.screenFromLeaf(m)
	}
	if replypath.HasPrefix(m.Subject) { // a response that no other server has delivered
		m.Subject, queues = m.Subject[replypath.PrefixLen:], everyQueue
	}
	e := s.matcher.lookup(m.Subject)
	if e.hasMark && !s.from.peer.peer.RightMarks {
		s.feedback.reportClosed(e)
		s.feedback.reportRefusal()
		return netio.More
	}
	if e.byRight {
		e = p.leafInput.markFromLeaf(&s.publishCheck, e, m)
	}
	if e == nil {
		return netio.More
	}
	if e.gated && !e.useResponse(&s.from, m) {
		s.from.sender.DeniedSubject(m.Subject)
		s.feedback.reportRefusal()
		return netio.More
	}
	if s.publishCheck.deniesLeafReply(e, m) {
		p.leafInput.logDelegation(m.Subject, m.Reply)
		return netio.More
	}
	m.inferDelegated(e)
	m.queues, m.share = queues, 0
	m.arrival = leafshare.Arrival{}
	if m.repeatsTransforms(e) || m.isRerouted() && s.from.isHub() && !p.leafInput.admitRerouted(e, m) {
		return netio.More
	}
	mayRename := e.mapping != nil || e.stage != nil
	if mayRename || len(e.services) > 0 || len(queues) > 0 {
		e = p.leafInput.assignShare(e, m)
		if e == nil {
			return netio.More
		}
		m.inferDelegated(e) // a mapping may have made an ordinary subject of a command
	}
	if (m.HeaderSize > 0 || m.StoredSubject != nil) && !p.leafInput.admitCopy(e, m) {
		return netio.More
	}
	m.repeated = e.stage != nil && p.leafInput.countMQTTForm(m)
	if m.StoredSubject != nil {
		p.leafInput.checkStoredSubject(e, m)
	} else if m.share == 0 && !mayRename {
		return p.Publish(m)
	}
	return p.publishOrQueue(e, m)
}

// publishMarked is receiveMarked for a leaf node connection, whose parts pass publish transforms. It waits for those.
func (p *Publisher) publishMarked(m *Message, queues []byte) (status netio.Status, marked bool) {
	if _, _, found := split.CutMark(queues); !found {
		return netio.More, false
	}
	status = p.finishQueued()
	if status == netio.Closed {
		return status, true
	}
	marked = p.source.peerInput.receiveMarked(m, queues, func(queues []byte) {
		status = p.PublishFromLeaf(m, queues)
		if status == netio.Parked {
			status = p.Await()
		}
		if status == netio.More {
			status = p.finishQueued()
		}
	})
	return status, marked
}

// rejectLeafRequest answers a rejected request of a leaf node connection. It sends nothing if the other side has a
// receiver of its own, whose response the rejection could overtake.
func (p *Publisher) rejectLeafRequest(name, reply []byte, r rejection.Rejection) {
	if _, _, isCopy := mqttcopy.CutStream(name); isCopy { // publishCopy has the stream answer it
		return
	}
	s := &p.source
	awaited := p.FindReplySubscription(reply) != nil && !peerproto.IsAck(reply)
	if !awaited || !s.from.own.headers.Load() || !s.from.leaf.Gate.MaySend(reply, "") {
		return
	}
	if s.builder.hasReceiverBehindLeaf(name) {
		return
	}
	payload, headerSize := errorreply.Rejection(name, r.Error(), r.Kind)
	peer := s.from.own.peer
	frame := peer.Dialect.AppendMessageLine(nil, peerproto.AppendPrefix(nil, "", reply),
		&peerproto.MessageLine{HeaderSize: headerSize, Size: len(payload)})
	if limits := peer.Limits(); len(frame) > limits.Line || len(payload) > limits.Payload {
		return
	}
	if s.from.own.logged.Load() {
		peer.Log(s.from.account.name, frame, payload)
	}
	s.from.own.Outbox().Post(slices.Concat(frame, payload, []byte("\r\n")))
}

// countMQTTForm records a message from a leaf node connection, and reports whether it has already arrived in another of
// MQTT's forms. Each form passes the publish transforms.
func (li *leafInput) countMQTTForm(m *Message) (repeated bool) {
	if m.HeaderSize == 0 || m.kind.IsStored() || !li.batch.pipeline.MayPublish() || li.from.entersElsewhere(m) {
		return false
	}
	if li.mqttForms == nil {
		li.mqttForms = new(mqttcopy.Forms)
	}
	return li.mqttForms.Count(m.Subject, m.Header(), m.Body(), li.from.dispatcher.config.Clock.Now())
}

// logDelegation reports the first request of a leaf node that is dropped for a subject which it names.
func (li *leafInput) logDelegation(request, named []byte) {
	if !li.delegationLogged {
		li.delegationLogged = true
		li.from.sender.Errorf("Permissions Violation: a request on %.256q names %.256q, which the leafnode user "+
			"may not use; such requests are dropped", request, named)
	}
}
