package delivery

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxHeldParts bounds the bytes that one source holds back for streams until their messages are complete.
const maxHeldParts = 64 << 20

// splitter keeps the parts of split messages together, for the streams here and on other servers.
type splitter struct {
	from   *profile
	output *output
	gate   *gate
	peers  *peerOutput

	current   *splitMessage // whose parts are being delivered, or nil
	heldParts int           // bytes in the bundles of all incomplete messages
}

// splitMessage tracks the parts of one message while a source delivers them; see package split.
type splitMessage struct {
	holders  []*partHolder
	bytes    int              // counted in splitter.heldParts
	failure  string           // why no stream may store its parts, or ""
	excluded []*Account       // whose streams get nothing, because a hook on the way there rejected a part
	streams  int              // that are known to capture parts, and so must respond
	received uint32           // parts that have come from the source's peer
	subject  []byte           // of the first part that has a holder
	batched  bool             // it belongs to an atomic batch
	diverges bool             // the parts have several subjects, so a holder may have only some
	dropped  *droppedParts    // nil unless publish transforms have dropped parts that affect the response
	admitted []*admittedParts // by stream
	splitBy  *pipeline.Stage  // nil unless a publish transform of this server has split it
}

// partHolder is a stream that gets parts of a message, or another server that may have one.
type partHolder struct {
	to      destination // outlives the match entries of the parts
	first   Message     // has the first reply subject among its parts, and no payload
	answers bool        // its responses reach the publisher
	expects bool        // it has a part with expectations

	bundle split.Bundle // for a stream
	mark   split.Mark   // of the last frame, for a server

	patterns []string // for a leaf node connection: its interest in the parts that have a reply subject
}

// TakeBundles makes a service get split messages as a [split.Bundle] with bundleTag, on its subscriptions that have
// the given tag. It must precede them.
func (t *Target) TakeBundles(tag, bundleTag uint32) {
	t.bundles = &bundleKeys{TagKey(tag), TagKey(bundleTag)}
	t.pins = new(pins)
}

// TagKey returns the key of a service's subscription with a tag.
func TagKey(tag uint32) []byte { return binary.LittleEndian.AppendUint32(nil, tag) }

type bundleKeys struct{ plain, bundle []byte }

func (s *Subscription) takesBundles() bool {
	return s.target.bundles != nil && bytes.Equal(s.key, s.target.bundles.plain)
}

// forStreamsOnly reports whether m ends a batch or a schedule. That passes transforms unjudged on any subject, so after
// one only streams get it.
func (m *Message) forStreamsOnly() bool {
	return len(m.Payload) == m.HeaderSize && m.endsBatchOrSchedule()
}

// endsBatchOrSchedule is separate so that forStreamsOnly is inlined.
func (m *Message) endsBatchOrSchedule() bool {
	return marker.EndsBatch(m.Reply, m.Payload) || marker.CancelsSchedule(m.Reply, m.Payload)
}

// scattered reports whether several streams may get different parts.
func (sm *splitMessage) scattered() bool { return sm.streams > 1 || sm.diverges && len(sm.holders) > 1 }

// deliverSplit calls deliver, which delivers all parts of a message. Within another split message, they join that.
func (sp *splitter) deliverSplit(deliver func()) {
	if sp.current != nil {
		deliver()
		return
	}
	sm := new(splitMessage)
	sp.deliverParts(sm, deliver)
	sp.finishSplit(sm, nil)
}

// deliverParts calls deliver, which delivers some parts of sm.
func (sp *splitter) deliverParts(sm *splitMessage, deliver func()) {
	sp.output.endRun()
	sp.current = sm
	deliver()
	sp.output.endRun()
	sp.current = nil
}

// holderOf returns the holder that d leads to, for the part m.
func (sm *splitMessage) holderOf(d *destination, m *Message) *partHolder {
	if sm.subject == nil {
		sm.subject = bytes.Clone(m.Subject)
	}
	sm.batched = sm.batched || header.Has(m.Header(), "Nats-Batch-Id")
	sm.diverges = sm.diverges || !bytes.Equal(sm.subject, m.Subject)
	i := slices.IndexFunc(sm.holders, func(h *partHolder) bool {
		return h.to.sub.target == d.sub.target && h.to.sub.account == d.sub.account
	})
	if i < 0 {
		i = len(sm.holders)
		sm.holders = append(sm.holders, &partHolder{
			to:    destination{sub: &Subscription{target: d.sub.target, account: d.sub.account}},
			first: Message{Account: d.sub.account.name, Subject: sm.subject, Connection: m.Connection},
			mark:  split.Mark{ID: lastSplitID.Add(1)},
		})
	}
	h := sm.holders[i]
	h.expects = h.expects || pipeline.HasExpectations(m.Header())
	if len(h.first.Reply) == 0 {
		h.first.Reply = bytes.Clone(m.Reply)
		h.answers = d.mayRespondOn(m.Reply)
	}
	return h
}

func (d *destination) mayRespondOn(reply []byte) bool {
	link := d.sub.target.leafLink()
	return d.shadow == nil && len(reply) > 0 &&
		(link == nil || link.Gate.TracksReplies() || link.Gate.MayReceive(reply))
}

// holdPart adds m to the bundle of the stream behind d.
func (sp *splitter) holdPart(d *destination, m *Message) {
	sm := sp.current
	h := sm.holderOf(d, m)
	sp.output.countFor(d, 1)
	if sp.heldParts > maxHeldParts {
		sm.failure = "its parts exceed 64 MiB"
		return
	}
	var part transform.Message
	m.exportParts(allParts, &part)
	if m.StoredSubject != nil {
		part.Subject = m.StoredSubject
	} else if d.name != nil {
		part.Subject = d.name
	}
	before := len(h.bundle)
	h.bundle = h.bundle.Append(part)
	sm.bytes += len(h.bundle) - before
	sp.heldParts += len(h.bundle) - before
}

// excludeIfRejected keeps the current split message from the streams of an account, if the hook h or one before it has
// rejected a part on the way there.
func (sp *splitter) excludeIfRejected(it *egressItem, h *egressHook, a *Account) {
	if sp.current != nil && it.reportAt(h).Reason != "" && !slices.Contains(sp.current.excluded, a) {
		sp.current.excluded = append(sp.current.excluded, a)
	}
}

// finishSplit gives the streams their bundles, and ends the message on other servers. If outcomeTo is not empty, the
// source's peer waits there for the outcome.
func (sp *splitter) finishSplit(sm *splitMessage, outcomeTo []byte) {
	sp.heldParts -= sm.bytes
	if sm.batched && sm.scattered() { // the commit might reach only one of them
		sm.failure = "an atomic batch cannot be split among several streams or servers"
	}
	sm.preferExpectingHolder()
	c := sp.newAckCollector(sm, outcomeTo)
	for _, h := range sm.holders {
		failure := sm.failure
		if slices.Contains(sm.excluded, h.to.sub.account) {
			failure = partRejected
		}
		var ackTo []byte
		switch {
		case failure != "":
			sp.reportFailedSplit(sm, h, failure)
			h.mark.Parts = split.Aborted
			if h.answers {
				c.tally.Fail(h.replyAddress(), failure)
			}
		case c != nil && h.answers:
			ackTo = c.expect(h)
		}
		if h.to.sub.target.peer != nil {
			sp.sendEnd(h, ackTo)
		} else if failure == "" {
			sp.sendBundle(h, ackTo)
		}
	}
	if c != nil {
		c.take(sp.output, nil, 0)
	}
	sp.gate.queueParts(sm)
}

// preferExpectingHolder moves the holder that checks the publisher's expectations to the front. The publisher gets the
// acknowledgement of the first, and needs that one for its next expectation.
func (sm *splitMessage) preferExpectingHolder() {
	if i := slices.IndexFunc(sm.holders, func(h *partHolder) bool { return h.expects }); i > 0 {
		sm.holders[0], sm.holders[i] = sm.holders[i], sm.holders[0]
	}
}

// reportFailedSplit counts a message as dropped unless its publisher gets an answer, or a transform is the cause.
func (sp *splitter) reportFailedSplit(sm *splitMessage, h *partHolder, failure string) {
	sp.from.dispatcher.config.Log.Debugf("No stream gets the split message on %q: %s", sm.subject, failure)
	if !h.answers && failure != partRejected {
		sp.from.dispatcher.drops.Report(drops.SplitFailed, 1, h.to.sub.target.id, func() string {
			return fmt.Sprintf("the stream on %.256q in account %q: %s", sm.subject, h.to.sub.account.name, failure)
		})
	}
}

const partRejected = "one of its parts was rejected"

func (sp *splitter) sendBundle(h *partHolder, ackTo []byte) {
	m := h.first
	m.Payload = h.bundle
	if ackTo != nil {
		m.Reply = ackTo
	}
	h.to.staged = sp.output.stagedFor(h.to.sub.target)
	h.to.sub.key = h.to.sub.target.bundles.bundle
	sp.output.stage(&h.to, &m)
}
