package delivery

import (
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
)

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
	return mqttcopy.WithOffers(block, offers, domain)
}

// pickOffers is [mqttcopy.PickOffers] among the shared subscriptions that match. preferred and from may be nil.
func (a *Account) pickOffers(original, block []byte, preferred *string, from *LeafLink) []string {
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
	return mqttcopy.PickOffers(all, block, preferred)
}
