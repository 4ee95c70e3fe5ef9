package delivery

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
)

// maxShareFields bounds the shared subscriptions that one stored copy names. Every domain delivers to the others.
const maxShareFields = 64

// interestLookup is the memory for matching a subject outside the path of a message.
type interestLookup struct {
	name   []byte
	result sublist.Result[*Subscription]
}

var interestLookups = sync.Pool{New: func() any { return new(interestLookup) }}

// AssignShares returns the header block of a stored copy that this server publishes, with the fields that make one
// JetStream domain deliver it to each shared subscription. The publisher's own domain is preferred.
func (d *Dispatcher) AssignShares(accountName string, original, block []byte, domain string) []byte {
	a := d.ActiveAccount(accountName)
	if a == nil {
		return block
	}
	offers := a.pickOffers(original, block, &domain, nil)
	if len(offers) == 0 {
		return block
	}
	return withShareFields(block, offers, domain)
}

// pickOffers returns one offer for each matching shared subscription that the block does not assign yet: that of the
// preferred domain, or else the first by name, on which all servers agree. preferred and from may be nil.
func (a *Account) pickOffers(original, block []byte, preferred *string, from *LeafLink) (offers []string) {
	lookup := interestLookups.Get().(*interestLookup)
	defer interestLookups.Put(lookup)
	defer lookup.result.Reset()
	lookup.name = append(append(lookup.name[:0], mqttcopy.Shares...), original...)
	a.interest.Match(subject.View(lookup.name), &lookup.result)
	getsCopy := func(sub *Subscription) bool {
		link := sub.target.leafLink()
		return sub.shadowOf == nil && (link == nil || link == from ||
			link.Gate.MaySend(slices.Concat([]byte(mqttcopy.Messages), original), ""))
	}
	var all []string
	for _, group := range lookup.result.Queues {
		if _, _, ok := mqttcopy.CutOffer(group.Queue); ok && slices.ContainsFunc(group.Members, getsCopy) {
			all = append(all, group.Queue)
		}
	}
	slices.Sort(all)
	previous := ""
	for _, offer := range all {
		consumer, domain, _ := mqttcopy.CutOffer(offer)
		switch _, assigned := mqttcopy.AssignedDomain(block, consumer); {
		case assigned:
		case consumer != previous && len(offers) < maxShareFields:
			offers, previous = append(offers, offer), consumer
		case consumer == previous && preferred != nil && domain == *preferred:
			offers[len(offers)-1] = offer
		}
	}
	return offers
}

// withShareFields returns a copy of a block with offers added, and with domain as the one that stores the message.
func withShareFields(block []byte, offers []string, domain string) []byte {
	w := header.Extend(nil, withoutDomain(block))
	for _, offer := range offers {
		w.Add(mqttcopy.ShareField, offer)
	}
	w.Add(mqttcopy.DomainField, domain)
	return w.End()
}

// withoutDomain returns a block that does not name the domain which stores the message.
func withoutDomain(block []byte) []byte {
	if !header.Has(block, mqttcopy.DomainField) {
		return block
	}
	return header.AppendWithout(nil, block, func(name []byte) bool { return string(name) == mqttcopy.DomainField })
}
