package delivery

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/base/header"
)

// maxOpenSplits bounds the incomplete messages of one peer in one account.
const maxOpenSplits = 4096

var lastSplitID atomic.Uint64

// markedFor returns a destination like d whose frame marks m as a part of the current split message.
func (s *Source) markedFor(d *destination, m *Message) *destination {
	h := s.split.holderOf(d, m)
	h.mark.Parts++
	return d.withQueues(split.Mark{ID: h.mark.ID}.Append(bytes.Clone(d.queueList())))
}

const olderPeer = "the parts would reach a server that cannot store them together; upgrade it"

// mayAckSingly reports whether the peer behind d may have a stream that would acknowledge the part m on its own.
func (s *Source) mayAckSingly(d *destination, m *Message) bool {
	peer, a := d.sub.target.peer, d.sub.account
	switch {
	case peer.Splits, len(m.Reply) == 0, peerproto.IsAck(m.Reply), m.forStreamsOnly():
		return false
	case s.isMQTT(), header.HasPrefix(m.Subject, "$MQTT."): // MQTT waits for the acknowledgement of each part
		return false
	}
	name := m.Subject
	if d.name != nil {
		name = d.name
	}
	var found sublist.Result[*Subscription]
	a.interest.Match(subject.View(name), &found)
	interested := func(sub *Subscription) bool { return sub.target.peer != nil }
	if peer.Gateway == nil && !slices.ContainsFunc(found.Plain, interested) { // only a queue group gets it
		return false
	}
	directory := s.dispatcher.streams.Load()
	if !peer.Replicates.Load() || directory == nil || *directory == nil {
		return peer.JetStream || peer.Replicates.Load()
	}
	return (*directory)(a.name, name) != "" && !slices.ContainsFunc(found.Plain, (*Subscription).takesBundles)
}

// partFor returns the destination for a part of the current split message, or nil after it has failed the message.
func (s *Source) partFor(d *destination, m *Message) *destination {
	switch {
	case d.sub.target.peer.Splits:
		return s.markedFor(d, m)
	case s.mayAckSingly(d, m):
		s.split.holderOf(d, m)
		s.split.failure = olderPeer
		return nil
	}
	return d
}

// notePartLost makes a peer that cannot take the part m refuse the others.
func (s *Source) notePartLost(d *destination, m *Message) {
	if s.split != nil && d.sub.target.peer.Splits {
		s.split.holderOf(d, m).mark.Parts++
	}
}

// sendEnd sends the frame that ends a split message. outcomeTo may be nil.
func (s *Source) sendEnd(h *partHolder, outcomeTo []byte) {
	if !h.to.sub.target.peer.Splits {
		return
	}
	m := Message{Subject: []byte("_"), Reply: outcomeTo}
	s.sendControl(h.to.sub.target, h.to.sub.account, h.mark, &m)
}

// sendControl sends a peer a marked frame that is for no subscriber.
func (s *Source) sendControl(to *Target, a *Account, mark split.Mark, m *Message) {
	d := new(matchEntry).directTo(s, to, a, m.Subject)
	d.frame = &peerFrame{queues: mark.Append(nil)}
	s.stageFrame(d, m)
}

// receiveMarked handles a peer's frame if it belongs to a split message, and reports whether it does. For a part it
// calls publish with the queue list that remains.
func (s *Source) receiveMarked(m *Message, queues []byte, publish func(queues []byte)) bool {
	mark, queues, found := split.CutMark(queues)
	if !found || !s.peer.peer.Splits || s.split != nil {
		return false
	}
	if mark.ID == 0 {
		if r := s.account.responses.find(m.Subject); r != nil && r.collect != nil {
			r.collect(s, m)
		}
		return true
	}
	sm := s.openSplits[mark.ID]
	if sm == nil {
		sm = new(splitMessage)
	}
	if mark.Parts > 0 {
		delete(s.openSplits, mark.ID)
		s.receiveEnd(sm, m, mark)
		return true
	}
	sm.received++
	m.Tail = nil
	s.deliverParts(sm, func() { publish(queues) })
	switch {
	case s.openSplits == nil:
		s.openSplits = map[uint64]*splitMessage{mark.ID: sm}
	case len(s.openSplits) < maxOpenSplits || sm.received > 1:
		s.openSplits[mark.ID] = sm
	default:
		sm.failure = "too many split messages are incomplete"
		s.finishSplit(sm, nil)
	}
	return true
}

func (s *Source) receiveEnd(sm *splitMessage, m *Message, mark split.Mark) {
	s.output.endRun()
	s.takeReplyPrefix(m)
	if sm.received != mark.Parts {
		sm.failure = "one of its parts did not reach the stream's server"
	}
	if mark.Parts == split.Aborted { // the server that has aborted it responds, and knows why
		for _, h := range sm.holders {
			h.answers = false
		}
	}
	s.finishSplit(sm, m.Reply)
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
	marked = p.source.receiveMarked(m, queues, func(queues []byte) {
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

// abortSplits ends the incomplete messages of a peer that is gone, so that other servers stop waiting for them.
func (s *Source) abortSplits() {
	for _, sm := range s.openSplits {
		sm.failure = "a connection between servers was closed"
		s.finishSplit(sm, nil)
	}
	s.openSplits = nil
}
