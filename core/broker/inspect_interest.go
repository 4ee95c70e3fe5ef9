package broker

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/delivery"
)

// Interested is a snapshot of one subscription.
type Interested struct {
	Account      string
	AccountLabel string // the account's display name
	Subject      string
	Queue        string // empty for a plain subscription
	SID          string
	Connection   uint64 // its ID
	Delivered    int64  // messages
	Max          int64  // messages after which it expires; 0 for no limit
}

func inspectSubscription(s *delivery.Subscription) Interested {
	return Interested{
		Account: s.Account().Name(), AccountLabel: s.Account().Label(), Subject: s.Subject(), Queue: s.Queue(),
		SID: string(s.Key()), Connection: s.Target().ID(), Delivered: s.Delivered(), Max: s.Limit(),
	}
}

// InspectInterest returns the subscriptions of clients and services in an account, or in all accounts if the name is
// empty. A literal subject that is not empty selects those that it matches.
func (b *Broker) InspectInterest(accountName, subject string) []Interested {
	var accounts []*delivery.Account
	if accountName == "" {
		accounts = b.dispatcher.ActiveAccounts()
		slices.SortFunc(accounts, func(a, b *delivery.Account) int { return cmp.Compare(a.Name(), b.Name()) })
	} else if a := b.dispatcher.ActiveAccount(accountName); a != nil {
		accounts = append(accounts, a)
	}
	var list []Interested
	for _, a := range accounts {
		for _, sub := range findSubscriptions(a.Interest().ReverseMatch, cmp.Or(subject, ">")) {
			if kind := sub.Target().Kind(); kind == delivery.KindClient || kind == delivery.KindService {
				list = append(list, inspectSubscription(sub))
			}
		}
	}
	return list
}

// InterestStats are the statistics of /subsz for an account, since its first use.
type InterestStats struct {
	Subscriptions    int
	Inserts, Removes uint64
	// Lookups counts the subject lookups, and Misses those that no cache answered.
	Lookups, Misses uint64
	Cached          int // entries in the caches of all publishers
	// MostReached is the largest number of receivers of one miss, and Reached the sum over all misses.
	MostReached int
	Reached     uint64
}

// Add adds the statistics of another account.
func (s *InterestStats) Add(o InterestStats) {
	s.Subscriptions += o.Subscriptions
	s.Inserts += o.Inserts
	s.Removes += o.Removes
	s.Lookups += o.Lookups
	s.Misses += o.Misses
	s.Cached += o.Cached
	s.MostReached = max(s.MostReached, o.MostReached)
	s.Reached += o.Reached
}

func interestStats(a *delivery.Account) InterestStats {
	list := a.Interest().Stats()
	s := InterestStats{
		Subscriptions: list.Entries, Inserts: list.Inserts, Removes: list.Removes,
		Lookups: max(uint64(a.Received().Messages), list.Matches), Misses: list.Matches,
	}
	s.Cached, s.MostReached, s.Reached = a.MatchStats()
	return s
}
