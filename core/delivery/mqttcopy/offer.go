package mqttcopy

import (
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
)

// maxShareFields bounds the shared subscriptions that one stored copy names. Every domain delivers to the others.
const maxShareFields = 64

// PickOffers returns one of all offers for each shared subscription that the block does not assign yet: that of the
// preferred domain, or else the first by name, on which all servers agree. preferred may be nil. It sorts all.
func PickOffers(all []string, block []byte, preferred *string) (offers []string) {
	slices.Sort(all)
	previous := ""
	for _, offer := range all {
		consumer, domain, _ := CutOffer(offer)
		switch _, assigned := AssignedDomain(block, consumer); {
		case assigned:
		case consumer != previous && len(offers) < maxShareFields:
			offers, previous = append(offers, offer), consumer
		case consumer == previous && preferred != nil && domain == *preferred:
			offers[len(offers)-1] = offer
		}
	}
	return offers
}

// WithOffers returns a copy of a block with offers added, and with domain as the one that stores the message.
func WithOffers(block []byte, offers []string, domain string) []byte {
	w := header.Extend(nil, WithoutDomain(block))
	for _, offer := range offers {
		w.Add(ShareField, offer)
	}
	w.Add(DomainField, domain)
	return w.End()
}

// WithoutDomain returns a block that does not name the domain which stores the message.
func WithoutDomain(block []byte) []byte {
	if !header.Has(block, DomainField) {
		return block
	}
	return header.AppendWithout(nil, block, func(name []byte) bool { return string(name) == DomainField })
}
