package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// This file sends what the queues of package leaderqueue have kept.

// queued returns the stream's copy of m, which refers to its memory.
func (m *Message) queued(g *Generation) *leaderqueue.Message {
	return &leaderqueue.Message{
		Subject: m.Subject, Payload: m.Payload, HeaderSize: m.HeaderSize, Connection: m.Connection,
		Delegated: m.delegated, Generation: g,
	}
}

// streamCopy is the inverse of [Message.queued].
func streamCopy(a *Account, m *leaderqueue.Message) Message {
	return Message{
		Account: a.name, Subject: m.Subject, HeaderSize: m.HeaderSize, Payload: m.Payload,
		Connection: m.Connection, delegated: m.Delegated, audience: peerproto.StreamOnly,
	}
}

// queueHost is a dispatcher as a [leaderqueue.Host].
type queueHost struct{ *Dispatcher }

func (h queueHost) Begin(account string) leaderqueue.Batch {
	a := h.ActiveAccount(account)
	if a == nil {
		return nil
	}
	s := newServiceSource(h.Dispatcher, a)
	s.from.sendsFor = forLeaderQueue
	return &queueBatch{source: s}
}

// queueBatch is a [leaderqueue.Batch].
type queueBatch struct {
	source  *Source
	entry   *matchEntry // of the last Find
	message Message     // scratch
}

func (b *queueBatch) Find(name []byte) (stream *leaderqueue.Subject, leaderless bool) {
	b.entry = b.source.gate.awaitRelease(b.source.matcher.lookup(name))
	return b.entry.stream, b.entry.lacksLeader()
}

func (b *queueBatch) Stamp() leaderqueue.Stamp { return new(b.entry.stamp) }

func (b *queueBatch) Send(m *leaderqueue.Message) bool {
	s := b.source
	s.ContinueIn(m.Generation.(*Generation))
	if m.Next == nil {
		return b.sendPart(m)
	}
	isSent := false
	s.deliverer.splitter.deliverSplit(func() {
		isSent = b.sendPart(m)
		for part := m.Next; part != nil && isSent; part = part.Next {
			b.entry = s.matcher.lookup(part.Subject)
			isSent = !b.entry.leaderless && b.sendPart(part)
		}
		if !isSent { // all parts are sent again
			s.deliverer.splitter.current.excluded = append(s.deliverer.splitter.current.excluded, s.from.account)
		}
	})
	return isSent
}

func (b *queueBatch) sendPart(m *leaderqueue.Message) bool {
	b.message = streamCopy(b.source.from.account, m)
	accepted := b.source.deliverer.deliverEach(b.entry, &b.message).accepted
	if !accepted && slices.ContainsFunc(b.entry.plain, isClosedWayToStream) {
		return false
	}
	b.source.count(&b.message)
	return true
}

func isClosedWayToStream(d destination) bool { return d.leadsToStream && d.sub.closed.Load() }

func (b *queueBatch) Full() bool {
	in := b.source.in
	return in.Bytes >= maxStagedPerTarget || in.Messages >= maxStagedPerTarget/frameOverhead
}

func (b *queueBatch) End() {
	b.source.End() // which obeys a request to pause
	b.source.Close()
}
