package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/internal/renumber"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// A reader's deny list applies to the subject under which a stream holds a message. Its allow list does not, since that
// need only have the reader's inboxes. This file says what a reader and a consumer get in place of a denied message.

// deniesStored reports whether a client or a leaf node connection must not get a stored message, whatever its
// transforms would make of it. p is nil if there are no transforms.
func (d *destination) deniesStored(m *Message, p *pipeline.Pipeline) bool {
	t, link := d.sub.target, d.sub.target.leafLink()
	hasDenyList := t.subscriber != nil && t.subscriber.HasDenyList(d.sub) || link != nil && link.Gate.HasDenyList()
	if !hasDenyList && !d.isUnderMask {
		return false
	}
	stored := m.storedSubject()
	switch {
	case stored == nil:
		return false
	case mqttcopy.IsRecord(stored) && (link == nil || !mqttcopy.IsInternal(m.Subject)) && d.deniesRecord(m, p):
		return true // the MQTT service of a leaf node reads its records on subjects of its own
	case !hasDenyList:
		return false
	case link != nil:
		return link.deniesStored(m, stored)
	}
	return t.subscriber.DeniesStored(d.sub, stored)
}

// deniesRecord reports whether a record of MQTT has a message inside it that a deny list or a mask keeps from d. No
// transform could change that message.
func (d *destination) deniesRecord(m *Message, p *pipeline.Pipeline) bool {
	record := transform.Message{Subject: m.StoredSubject, Header: m.Header(), Payload: m.Body()}
	if m.kind == verdict.GetResponse {
		record = m.parseGet().Stored
	}
	t, at := d.sub.target, d.hookPoint()
	return slices.ContainsFunc(mqttcopy.InRecord(record.Subject, record.Header, record.Payload), func(name []byte) bool {
		isMasked := d.isUnderMask && p.Masks(at, name)
		if link := t.leafLink(); link != nil {
			return isMasked || link.Gate.Denies(name)
		}
		return isMasked || t.subscriber.DeniesStored(d.sub, name)
	})
}

func (l *LeafLink) deniesStored(m *Message, stored []byte) bool {
	isForMQTT := mqttcopy.IsInternal(m.Subject) && mqttcopy.IsInternal(stored)
	_, _, isCopy := mqttcopy.CutStream(stored)
	isEmptied := isForMQTT || isCopy && !isMirrorInbox(m.Subject) || IsReaderSubject(m.Subject)
	switch {
	case m.kind == verdict.ConsumerDelivery && isEmptied:
		return false // copyForLeaf empties it, and the other side acknowledges that
	case mqttcopy.AnyOriginal(stored, l.Gate.Denies):
		return true
	}
	return !isForMQTT && l.Gate.Denies(stored) // MQTT's own reads are judged by their topic alone
}

// withholdDenied deals with a stored message that d must not get.
func (dl *deliverer) withholdDenied(d *destination, m *Message) offerResult {
	switch {
	case m.kind == verdict.GetResponse:
		dl.refuseGet(d, m)
		return offerResult{accepted: true}
	case !m.expectsAck():
		return skipped(skipStoredDenied)
	}
	report := withheld.NewDenial(withheld.ReaderAt(dl.from.dispatcher.config.ServerName, d.hookPoint()))
	report.Size = m.deliverySize()
	name := d.localSubject(m)
	switch {
	case d.sub.queue != "" || dl.from.account.takesAcks(m.Reply):
		// Such readers expect gaps in the sequence.
	case d.sub.target.leafLink() != nil && isMirrorInbox(name):
		dl.stopCopy(d, m, withheld.DeniedField)
		return offerResult{accepted: true} // the mirror asks again by itself
	case d.sub.target.leafLink() != nil && !header.HasPrefix(name, "_INBOX", responsePrefix):
		dl.stopCopy(d, m, withheld.DeniedField) // it may be a mirror with a consumer that its configuration names
		report.Detail = ""
	case dl.egress.endsBucket(d, m) && !d.sub.hasBucketEnded.Load():
		d.sub.hasBucketEnded.Store(true)
		dl.sendInPlace(d, dl.egress.endOfListing(d, m))
	default:
		dl.egress.numberOutputs(d, m, 0)
	}
	return offerResult{storedDenied: true, denial: &report}
}

// refuseGet answers a get with an error. A batch only leaves the message out.
func (dl *deliverer) refuseGet(d *destination, m *Message) {
	block, body := m.parseGet().Refusal(&withheld.Report{Cause: withheld.Rejected, Reason: withheld.DeniedReason})
	if block == nil && body == nil {
		return
	}
	refusal := dl.egress.rebuilt(m, block, body)
	refusal.setReply(nil)
	dl.sendInPlace(d, refusal)
}

// stopCopy tells a mirror or source behind a leaf node connection why it misses a delivery. It then asks for that
// message again, and so skips none. field is that of the [withheld.Notice].
func (dl *deliverer) stopCopy(d *destination, m *Message, field string) {
	ack, ok := renumber.CutAck(m.Reply)
	if !ok {
		return
	}
	notice := dl.egress.rebuilt(m, withheld.Notice(field, ack.StreamSequence(), ack.Sequence), nil)
	notice.kind = verdict.Published
	notice.StoredSubject = nil
	notice.Reply = nil
	if d.sub.target.shifts.Load() != nil {
		notice = dl.egress.renumber(d, notice)
	}
	dl.sendInPlace(d, notice)
}

// sendInPlace sends d a message of the server's own, in place of the current one.
func (dl *deliverer) sendInPlace(d *destination, m *Message) {
	if d.sub.target.peer != nil {
		dl.peers.stageForLeaf(d.withQueues(d.sub.key), m) // a shared frame would carry the current message
	} else {
		dl.sendTransformed(d, m)
	}
}

// isMirrorInbox reports whether a subject has the form of those on which mirrors and sources get their deliveries,
// also in nats-server: <prefix>.M.<random> or <prefix>.S.<random>.
func isMirrorInbox(name []byte) bool {
	prefix := name[:bytes.LastIndexByte(name, '.')+1]
	return bytes.HasSuffix(prefix, []byte(".M.")) || bytes.HasSuffix(prefix, []byte(".S."))
}
