package broker

import (
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/sublist"
)

// Subscription is one entry in an account's interest.
type Subscription delivery.Subscription

func (s *Subscription) inner() *delivery.Subscription { return (*delivery.Subscription)(s) }

// Subject returns the subscribed subject.
func (s *Subscription) Subject() string { return s.inner().Subject() }

// Queue returns the queue group, or "".
func (s *Subscription) Queue() string { return s.inner().Queue() }

// Weight returns the number of queue members that the subscription stands for.
func (s *Subscription) Weight() int { return s.inner().Weight() }

// Origin identifies the server that has the interest, 0 for this one.
func (s *Subscription) Origin() uint64 { return s.inner().Origin() }

// Target returns the subscriber.
func (s *Subscription) Target() *Target { return (*Target)(s.inner().Target()) }

// Account returns the name of the subscription's account.
func (s *Subscription) Account() string { return s.inner().Account().Name() }

// Interest is a subscription that was added or removed.
type Interest = sublist.Change[*Subscription]

// ObserveInterest calls fn for every change of an account's interest, in order, on the goroutine that made it. fn
// must be quick, and must not subscribe or publish.
func (b *Broker) ObserveInterest(accountName string, fn func(Interest)) (cancel func(), err error) {
	a, err := b.dispatcher.Account(accountName)
	if err != nil {
		return nil, err
	}
	return a.Interest().Observe(func(c sublist.Change[*delivery.Subscription]) {
		fn(Interest{Entry: (*Subscription)(c.Entry), Removed: c.Removed, Edge: c.Edge, Generation: c.Generation})
	}), nil
}

// Interested reports whether a message on a subject would reach a subscription, directly or as the response to a
// request that came through service imports.
func (b *Broker) Interested(accountName, subject string) bool {
	a, err := b.dispatcher.Account(accountName)
	return err == nil && a.HasReceiver(subject)
}

// Takes reports whether an account imports a service on a subject that overlaps name.
func (b *Broker) Takes(accountName, name string) bool {
	a, err := b.dispatcher.Account(accountName)
	return err == nil && a.ImportsService(name)
}

// Listens reports whether there is a subscription with exactly this subject and queue group, which may be empty.
// The shadow subscriptions of importing accounts count.
func (b *Broker) Listens(accountName, name, queue string) bool {
	a, err := b.dispatcher.Account(accountName)
	if err != nil {
		return false
	}
	for _, sub := range findSubscriptions(a.Interest().Match, name) {
		if sub.Subject() == name && sub.Queue() == queue {
			return true
		}
	}
	return false
}

// Subscribers counts the client subscriptions that a literal subject matches, or that a wildcard subject contains.
// A queue group that is not empty limits the count to its members.
func (b *Broker) Subscribers(accountName, name, queue string) int {
	a, err := b.dispatcher.Account(accountName)
	if err != nil {
		return 0
	}
	wildcard, find := subject.HasWildcard(name), a.Interest().Match
	if wildcard {
		find = a.Interest().ReverseMatch
	}
	n := 0
	for _, sub := range findSubscriptions(find, name) {
		if sub.Target().Kind() == delivery.KindClient && !sub.IsShadow() && (queue == "" || sub.Queue() == queue) &&
			(!wildcard || subject.SubsetOf(sub.Subject(), name)) {
			n++
		}
	}
	return n
}

// findSubscriptions returns the plain subscriptions and queue members that a query of an interest list finds.
func findSubscriptions(
	query func(string, *sublist.Result[*delivery.Subscription]), name string,
) []*delivery.Subscription {
	var found sublist.Result[*delivery.Subscription]
	query(name, &found)
	subs := found.Plain
	for i := range found.Queues {
		subs = append(subs, found.Queues[i].Members...)
	}
	return subs
}
