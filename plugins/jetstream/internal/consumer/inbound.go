package consumer

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// The tag of a subscription is the consumer's id shifted left by tagBits, plus one of these kinds. Ids start at 1.
const (
	tagAck uint32 = iota
	tagPull
	tagFlow

	tagBits = 4
)

// tagWithheld tags the one subscription for the reports to consumers without acknowledgements. Tags 0 and 15 are the
// stream's.
const tagWithheld uint32 = 2

// Handle processes a message that arrived on a subscription of the set. It and the handlers in this file run on the
// goroutine that drains the stream's inbox.
func (s *Set) Handle(m *broker.Message) {
	if m.Tag == tagWithheld {
		s.handleWithheld(m)
		return
	}
	s.mu.RLock()
	c := s.byID[m.Tag>>tagBits]
	s.mu.RUnlock()
	kind := m.Tag & (1<<tagBits - 1)
	if c == nil { // deleted since the message was queued
		if kind == tagPull && len(m.Reply) > 0 {
			s.send([]broker.Outgoing{wire.Status(m.Reply, s.stoppedStatus())})
		}
		return
	}
	switch kind {
	case tagAck:
		c.handleAck(m)
	case tagPull:
		c.handlePull(m.Connection, m.Body(), m.Reply, wire.NeedsNewerAPI(m.Header()))
	case tagFlow:
		c.handleFlowResponse(m)
	}
}

// turn returns the turn in which Handle runs, or nil.
func (s *Set) turn() *runqueue.Turn { return contract.ServiceOf(s.service).Turn() }

// ackTime returns the time of the first acknowledgement in the service's current batch. Reading the clock for each
// would take about a tenth of its cost.
func (s *Set) ackTime() int64 {
	if s.batchTime == 0 {
		s.batchTime = s.env.Now()
	}
	return s.batchTime
}

// EndBatch must follow each batch of calls of Handle.
func (s *Set) EndBatch() { s.batchTime = 0 }

// handleAck passes an acknowledgement to the engine. One with a reply subject is confirmed once it is durable.
func (c *Consumer) handleAck(m *broker.Message) {
	name := m.Subject
	if c.owner != "" {
		plain, _ := jsrights.Unmark(subject.View(name))
		name = []byte(plain)
	}
	tokens := c.metadataTokens(name)
	metadata, ok := wire.ParseMetadata(tokens)
	if !ok || c.isForTwin(name, &metadata) {
		return
	}
	kind, argument := wire.ParseAck(m.Body())
	ack := acknowledgementOf(&metadata)
	ack.Answered = len(m.Reply) > 0
	ack.Turn = c.set.turn()
	switch kind {
	case wire.AckUnknown:
		c.touch()
		c.confirm(m.Reply)
		return
	case wire.Nak:
		ack.Kind, ack.Delay = engine.Nak, wire.ParseNakDelay(argument)
		ack.Uncounted = string(argument) == wire.NakUncounted
	case wire.AckProgress:
		ack.Kind = engine.Progress
	case wire.AckTerm:
		ack.Kind, ack.Reason = engine.Term, string(argument)
	}
	partial := ack.Kind == engine.Ack && wire.IsContinued(tokens) // only the last part settles a split message
	if partial {
		ack.Kind = engine.Progress
	}
	if m.HeaderSize > 0 && !partial {
		if report, isReport := withheld.Parse(m.Header()); isReport {
			c.settleWithheld(ack, report)
			return
		}
	}
	var onDurable func(error)
	if len(m.Reply) > 0 && kind != wire.AckNext {
		reply := bytes.Clone(m.Reply)
		onDurable = func(err error) {
			if err == nil {
				c.confirm(reply)
			}
		}
	}
	result := c.acknowledge(ack, onDurable)
	if result.Foreign { // for a consumer of the same name in another domain or account
		return
	}
	now := c.set.ackTime()
	c.touchAt(now)
	if result.Ahead && (kind == wire.Nak || kind == wire.AckProgress) {
		c.confirm(m.Reply) // the message was never delivered, but confirming these two kinds promises nothing
	}
	switch {
	case !result.Effective:
	case !partial:
		c.recordAck(kind, &metadata, result.Given, now)
	case c.Config().AckPolicy == api.AckAll:
		c.failed.add(ack.Seq)
	}
	if kind == wire.AckNext {
		c.handlePull(m.Connection, argument, m.Reply, false)
	}
}

func acknowledgementOf(m *wire.Metadata) engine.Acknowledgement {
	return engine.Acknowledgement{
		Seq: m.StreamSeq, Position: m.ConsumerSeq, Attempt: int(m.Deliveries), Time: m.MessageTime(),
	}
}

// metadataTokens strips the prefix and the consumer's short or long path from an ack subject.
func (c *Consumer) metadataTokens(ackSubject []byte) []byte {
	rest := ackSubject[len(wire.AckPrefix):]
	if strings.HasPrefix(subject.View(rest), c.shortPath) {
		return rest[len(c.shortPath):]
	}
	return rest[len(c.longPath):]
}

// confirm sends an empty response if the client asked for one.
func (c *Consumer) confirm(reply []byte) {
	if len(reply) > 0 {
		c.set.send([]broker.Outgoing{{Subject: reply}})
	}
}

// recordAck publishes the advisory or metric for an acknowledgement that took effect. The advisory for AckTerm follows
// from an engine event instead.
func (c *Consumer) recordAck(kind wire.AckKind, m *wire.Metadata, deliveredAt time.Time, now int64) {
	d := api.ConsumerDelivery{ConsumerSeq: m.ConsumerSeq, StreamSeq: m.StreamSeq, Deliveries: m.Deliveries}
	if kind != wire.Nak && !c.progressed.Load() {
		c.progressed.Store(true)
	}
	switch kind {
	case wire.Nak:
		c.adviseNak(d)
	case wire.AckTerm:
		c.ackedAt.Store(now)
	case wire.Ack, wire.AckNext:
		c.ackedAt.Store(now)
		if rate := int(c.sampleRate.Load()); rate > 0 && rand.IntN(100) < rate {
			c.publishAckMetric(d, time.Duration(c.env.ToWall(c.env.Now())-deliveredAt.UnixNano()))
		}
	}
}

// pullRequest is a pull request on its way to the consumer's goroutine.
type pullRequest struct {
	options       api.PullRequest
	err           error // of parsing the options
	needsNewerAPI bool
	connection    uint64
	inbox         []byte
}

// handlePull parses a pull request and posts it to the consumer's goroutine.
func (c *Consumer) handlePull(connection uint64, body, reply []byte, needsNewerAPI bool) {
	if len(reply) == 0 {
		return
	}
	r := &pullRequest{needsNewerAPI: needsNewerAPI, connection: connection, inbox: bytes.Clone(reply)}
	r.options, r.err = api.ParsePullRequest(body)
	c.postTask(r, c.set.turn())
}

func (r *pullRequest) run(c *Consumer) {
	switch {
	case c.pull == nil:
		r.respond(c, wire.StatusPushBased)
	case c.activeForwarder() != nil:
		r.respond(c, wire.StatusForwarding)
	case r.needsNewerAPI:
		r.respond(c, wire.StatusRequiredAPILevel)
	case r.err != nil:
		r.respond(c, wire.StatusBadRequest+r.err.Error())
	default:
		c.admitPull(r, func() { c.step(c.assign) })
	}
}

// respond adds a status to the outbox, unless it is empty.
func (r *pullRequest) respond(c *Consumer, status string) {
	if status != "" {
		c.out.AddStatus(wire.Status(r.inbox, status))
	}
}

// admitPull queues a pull request or rejects it. It first calls serveEarlier if the outcome depends on what the
// connection's earlier requests get. It runs on the consumer's goroutine.
func (c *Consumer) admitPull(r *pullRequest, serveEarlier func()) {
	pipelined := c.unserved == r.connection && r.connection != 0 && c.pull.Waiting() > 0
	if pipelined && !c.stopped {
		now := c.touch()
		admitted := c.pull.AdmitPipelined(r.options, r.inbox, c.paused(now), now)
		if admitted {
			return
		}
		serveEarlier()
	}
	c.unserved = r.connection
	if c.stopped {
		r.respond(c, c.set.stoppedStatus())
		return
	}
	now := c.touch()
	r.respond(c, c.pull.Admit(r.options, r.inbox, c.paused(now), now))
}

// handleFlowResponse handles the response to a flow control request. Under the ack policy flow_control it also
// acknowledges all messages up to the one named in its headers.
func (c *Consumer) handleFlowResponse(m *broker.Message) {
	c.touch()
	var ack engine.Acknowledgement
	last := header.Get(m.Header(), wire.HeaderLastStream)
	if len(last) > 0 {
		ack.Seq = wire.ParseSequence(last)
		ack.Position = wire.ParseSequence(header.Get(m.Header(), wire.HeaderLastConsumer))
	}
	reply := string(m.Subject)
	c.post(func() {
		// A consumer of the same name in another domain gets this response too, but has not asked for it.
		confirms := ack.Seq != 0 && c.push.AwaitsFlow(reply)
		switch {
		case confirms && c.Config().AckPolicy == api.AckFlowControl:
			c.engine.Acknowledge(ack, nil)
		case confirms && ack.Seq != math.MaxUint64: // it is a number
			c.confirmedTo.Store(ack.Seq)
		}
		c.push.ConfirmFlow(reply)
	})
}
