package jetstream

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/schedule"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/transform"
)

var errFastDiverges = api.ErrStreamStoreFailed.With(
	"a transform has split a message of a fast batch among several streams or servers")

// handleBundle accepts this stream's parts of a message that transforms have split on its way here.
func (p *publisher) handleBundle(m *broker.Message) {
	parts := split.Bundle(bytes.Clone(m.Payload)).Parts()
	queued := queuedPublish{reply: bytes.Clone(m.Reply), collected: !bytes.Equal(m.Reply, split.ReplyOf(parts))}
	if p.isFutileRetry(m.Reply, parts[0].Header) {
		if queued.collected { // the collecting server waits for the outcome of each stream
			p.stream.Send(p.stream.service, []broker.Outgoing{{Subject: queued.reply, Header: []byte(split.NoAck)}})
		}
		return
	}
	if queued.collected && batch.IsFast(split.ReplyOf(parts)) {
		queued.rejection = errFastDiverges
	}
	p.ingest.add(queued, m.Connection, parts...)
}

// addIngested adds what the ingest transforms have made of one published message to the write batch.
func (p *publisher) addIngested(q *queuedPublish, original *transform.Message, parts []transform.Message) {
	s := p.stream
	if len(parts) == 0 && q.rejection == nil {
		p.answerDrop(q, original)
		return
	}
	if q.collected && s.Config().NoAck {
		s.Send(s.service, []broker.Outgoing{{Subject: q.reply, Header: []byte(split.NoAck)}})
	}
	if q.rejection != nil {
		p.add(&broker.Message{Subject: original.Subject, Reply: q.reply}, q.rejection)
		return
	}
	m := parts[0]
	m.Reply = split.ReplyOf(parts)
	if q.collected {
		m.Reply = q.reply
	}
	if len(parts) > 1 {
		p.addParts(parts, m.Reply)
		return
	}
	payload := slices.Concat(m.Header, m.Payload)
	p.add(&broker.Message{Subject: m.Subject, Reply: m.Reply, HeaderSize: len(m.Header), Payload: payload}, nil)
}

// addParts is add for the parts of a split message. They are stored together, and get one publish ack.
func (p *publisher) addParts(parts []transform.Message, reply []byte) {
	config := p.stream.config.Load()
	reply = batch.JoinImportedReply(reply, parts[0].Header)
	fast := batch.IsFast(reply)
	mayCancel := func(m transform.Message) bool { return schedule.MayCancel(m.Header) }
	p.prepareBatch(fast && p.fast.Restarts(reply) || config.AllowSchedules && slices.ContainsFunc(parts, mayCancel))
	start := len(p.batch.Messages)
	headers := make([]wire.PublishHeaders, len(parts))
	for i, m := range parts {
		part := p.batch.Add(m.Subject, m.Header, m.Payload, nil)
		p.stream.normalize(config, part, &headers[i])
		if len(reply) == 0 {
			adoptRepublished(config.StreamConfig, part, &headers[i])
		}
	}
	added := p.batch.Messages[start:]
	batched := slices.IndexFunc(headers, func(h wire.PublishHeaders) bool { return len(h.BatchID) > 0 })
	if batched >= 0 && config.AllowAtomic && !fast {
		added[0].Reply = p.batch.Keep(reply)
		p.addToAtomic(config.StreamConfig, added, &headers[batched])
		return
	}
	acked := &added[0]
	if fast || slices.ContainsFunc(parts, expectsSequence) { // the publisher goes on from the acknowledged sequence
		acked = &added[len(added)-1]
	}
	acked.Reply = p.batch.Keep(reply)
	for i := range added {
		if config.AllowAtomic {
			headers[i].BatchID = nil // the reply subject takes precedence
		}
		p.stream.validate(config.StreamConfig, &added[i], &headers[i], intake.Published)
	}
	intake.JoinParts(added)
	p.chains.Join(&added[len(added)-1], reply)
	if fast {
		p.fast.Add(acked, config.NoAck)
	}
	if config.NoAck {
		acked.Reply = nil
	}
}

func expectsSequence(m transform.Message) bool {
	return header.Has(m.Header, wire.HeaderExpectedLastSeq) || header.Has(m.Header, wire.HeaderExpectedLastSubjectSeq)
}

// joinContinued calls [intake.JoinParts] for each split message of a validated batch.
func joinContinued(messages []engine.Message) {
	start := 0
	for i := range messages {
		if !messages[i].Continued {
			intake.JoinParts(messages[start : i+1])
			start = i + 1
		}
	}
}
