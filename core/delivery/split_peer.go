package delivery

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/base/header"
)

var lastSplitID atomic.Uint64

// markedFor returns a destination like d whose frame marks m as a part of the current split message.
func (sp *splitter) markedFor(d *destination, m *Message) *destination {
	h := sp.current.holderOf(d, m)
	h.mark.Parts++
	mayBeStream := d.sub.target.leafLink() != nil && d.sub.queue == "" && len(m.Reply) > 0
	if mayBeStream && !slices.Contains(h.patterns, d.sub.subject) {
		h.patterns = append(h.patterns, d.sub.subject)
	}
	return d.withQueues(split.Mark{ID: h.mark.ID}.Append(bytes.Clone(d.queueList())))
}

const olderPeer = "the parts would reach a server that cannot store them together; upgrade it"

// mayAckSingly reports whether the peer behind d may have a stream that would acknowledge the part m on its own.
func (sp *splitter) mayAckSingly(d *destination, m *Message) bool {
	peer, a := d.sub.target.peer, d.sub.account
	switch {
	case peer.Splits, len(m.Reply) == 0, peerproto.IsAck(m.Reply), m.forStreamsOnly():
		return false
	case sp.from.isMQTT(), header.HasPrefix(m.Subject, "$MQTT."): // MQTT waits for the acknowledgement of each part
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
	directory := sp.from.dispatcher.streams.directory.Load()
	if !peer.Replicates.Load() || directory == nil || *directory == nil {
		return peer.JetStream || peer.Replicates.Load()
	}
	return (*directory)(a.name, name) != "" && !slices.ContainsFunc(found.Plain, (*Subscription).takesBundles)
}

// partFor returns the destination for a part of the current split message, or nil after it has failed the message.
func (sp *splitter) partFor(d *destination, m *Message) *destination {
	switch {
	case d.sub.target.peer.Splits:
		return sp.markedFor(d, m)
	case sp.mayAckSingly(d, m):
		sp.current.holderOf(d, m)
		sp.current.failure = olderPeer
		return nil
	}
	return d
}

// notePartLost makes a peer that cannot take the part m refuse the others.
func (sp *splitter) notePartLost(d *destination, m *Message) {
	if sp.current != nil && d.sub.target.peer.Splits {
		sp.current.holderOf(d, m).mark.Parts++
	}
}

// sendEnd sends the frame that ends a split message. outcomeTo may be nil.
func (sp *splitter) sendEnd(h *partHolder, outcomeTo []byte) {
	if !h.to.sub.target.peer.Splits {
		return
	}
	m := Message{Subject: []byte("_"), Reply: outcomeTo}
	sp.peers.sendControl(h.to.sub.target, h.to.sub.account, h.mark, &m)
}
