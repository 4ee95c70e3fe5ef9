package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/header"
)

// CopyGate is the part of a [LeafGate] for the copies that MQTT makes of messages. MaySend and MayReceive judge those
// whose own subject names the original.
type CopyGate interface {
	// MaySendOriginal and MayReceiveOriginal report whether copies of a message on a subject may cross.
	MaySendOriginal(subject []byte) bool
	MayReceiveOriginal(subject []byte) bool
	// SendsCopies is false if this side's deny list keeps all stored copies back.
	SendsCopies() bool
	// ReceivesCopy reports whether the stored copy of a message from the other side can follow it.
	ReceivesCopy(subject []byte) bool
	// Domains returns the JetStream domains of both sides, and whether this side stores messages in one of its own.
	Domains() (local, remote string, separate bool)
}

// adjustsCopies reports whether copyForLeaf must see the messages of an entry for a leaf node's subscription.
func (e *matchEntry) adjustsCopies(sub *Subscription) bool {
	return sub.shadowOf != nil || mqttcopy.IsInternal(e.subject) || !sub.target.peer.Leaf.Gate.SendsCopies()
}

// copyForLeaf returns m as a leaf node connection may get it, or nil.
func (d *destination) copyForLeaf(m *Message) *Message {
	gate := d.sub.target.peer.Leaf.Gate
	switch {
	case m.kind == verdict.ConsumerDelivery:
		return m.withheldUnless(gate.MaySendOriginal)
	case m.HeaderSize == 0:
	case mqttcopy.IsInternal(m.Subject):
		if original := mqttcopy.InExchange(m.Subject, m.Header()); original != nil && !gate.MaySendOriginal(original) {
			return nil
		}
		if header.Has(m.Header(), mqttcopy.DomainField) {
			return m.withBlock(mqttcopy.WithoutDomain(m.Header()), m.Body())
		}
	case d.shadow != nil || !gate.SendsCopies():
		return m.WithoutStoredCopy()
	}
	return m
}

// withheldUnless returns a consumer's delivery, or an empty one if it is a copy whose original is not allowed. The
// consumer would otherwise repeat it for ever. A delivery for a reader counts as a copy of the stored message.
func (m *Message) withheldUnless(allowed func(original []byte) bool) *Message {
	if IsReaderSubject(m.Subject) && !allowed(m.StoredSubject) {
		empty := m.withBlock(nil, nil)
		empty.StoredSubject = []byte(withheldFromReader)
		return empty
	}
	prefix, original, isCopy := mqttcopy.CutStream(m.StoredSubject)
	if !isCopy || allowed(original) {
		return m
	}
	empty := m.withBlock(nil, nil)
	empty.StoredSubject = []byte(prefix + mqttcopy.Withheld)
	return empty
}

// admitCopy adjusts a message from the source's leaf node connection if MQTT has made it, and reports whether it may
// be published. e is the entry after mappings.
func (li *leafInput) admitCopy(e *matchEntry, m *Message) bool {
	gate := li.from.leaf.Gate
	switch {
	case m.kind == verdict.ConsumerDelivery:
		*m = *m.withheldUnless(gate.MayReceiveOriginal)
	case m.HeaderSize == 0:
	case header.HasPrefix(m.Subject, mqttcopy.Messages):
		if block := li.blockForDomain(m.Subject[len(mqttcopy.Messages):], m.Header()); !bytes.Equal(block, m.Header()) {
			*m = *m.withBlock(block, m.Body())
		}
	case mqttcopy.IsInternal(m.Subject):
		original := mqttcopy.InExchange(m.Subject, m.Header())
		return original == nil || gate.MayReceiveOriginal(original)
	case mqttcopy.Announced(m.Header()) && (!bytes.Equal(e.subject, m.Subject) || !gate.ReceivesCopy(m.Subject)):
		*m = *m.WithoutStoredCopy()
	}
	return true
}

// blockForDomain returns the header block with which this side stores a copy from a leaf node connection.
func (li *leafInput) blockForDomain(original, block []byte) []byte {
	local, remote, separate := li.from.leaf.Gate.Domains()
	if remote != "" && remote != local {
		block = mqttcopy.QualifyID(block, ShortHash(remote))
	}
	if !separate {
		return mqttcopy.WithoutDomain(block)
	}
	offers := li.from.account.pickOffers(original, block, nil, li.from.leaf)
	if len(offers) == 0 && !header.Has(block, mqttcopy.ShareField) {
		return block
	}
	return mqttcopy.WithOffers(block, offers, local)
}

// WithholdsExchange reports whether the record of a QoS 2 exchange could reach a stream only through leaf node
// connections that must not carry its original subject. name is a subject of that stream.
func (d *Dispatcher) WithholdsExchange(accountName, name string, original []byte) (withheld bool) {
	a := d.ActiveAccount(accountName)
	if a == nil || !a.leafs.Tracked() {
		return false
	}
	lookup := interestLookups.Get().(*interestLookup)
	defer interestLookups.Put(lookup)
	defer lookup.result.Reset()
	a.interest.Match(name, &lookup.result)
	for _, sub := range lookup.result.Plain {
		link := sub.target.leafLink()
		switch {
		case link == nil && sub.target.subscriber != nil: // a client stores nothing
		case link == nil || link.Gate.MaySendOriginal(original):
			return false
		default:
			withheld = true
		}
	}
	return withheld
}
