package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/sublist"
)

// HasReceiver reports whether a message on a subject would reach a subscription, directly or as the response to a
// request that came through service imports.
func (a *Account) HasReceiver(name string) bool {
	return a.hasReceiver(name, SubscriptionList.HasInterest)
}

// HasSpecificReceiver is HasReceiver without the interest of other servers in all subjects. A server announces that for
// a transform or a mapping too, so it does not show that a client still listens.
func (a *Account) HasSpecificReceiver(name string) bool {
	return a.hasReceiver(name, hasSpecificInterest)
}

func (a *Account) hasReceiver(name string, interested func(SubscriptionList, string) bool) bool {
	for range maxImportDepth + 1 {
		if _, mapped := a.replies.Find([]byte(name)); mapped || interested(a.interest, name) {
			return true
		}
		r := a.responses.find([]byte(name))
		if r == nil {
			break
		}
		a = r.requester
		name = r.reply
	}
	return false
}

func hasSpecificInterest(interest SubscriptionList, name string) bool {
	lookup := interestLookups.Get().(*interestLookup)
	defer interestLookups.Put(lookup)
	found := &lookup.result
	defer found.Reset()
	interest.Match(name, found)
	return anySubscription(found, func(sub *Subscription) bool {
		matchesAll := sub.subject == ">" || sub.subject == "*.>"
		return sub.target.peer == nil || !matchesAll
	})
}

// anySubscription reports whether a plain subscription or a member of a queue group passes a test.
func anySubscription(found *sublist.Result[*Subscription], test func(*Subscription) bool) bool {
	for _, group := range found.Queues {
		if slices.ContainsFunc(group.Members, test) {
			return true
		}
	}
	return slices.ContainsFunc(found.Plain, test)
}
