package delivery

import "github.com/trellismq/trellis/core/sublist"

// SubscriptionList is the [sublist.List] of one account. Go compiles the methods of a generic type again in every
// package that can reach the type through a field or a method, so this type has no such field or method.
type SubscriptionList struct{ list any }

func newSubscriptionList(g *sublist.Generations) SubscriptionList {
	return SubscriptionList{sublist.New[*Subscription](g)}
}

func listOf(l SubscriptionList) *sublist.List[*Subscription] {
	return l.list.(*sublist.List[*Subscription])
}

// Match is [sublist.List.Match].
func (l SubscriptionList) Match(name string, r *sublist.Result[*Subscription]) {
	listOf(l).Match(name, r)
}

// ReverseMatch is [sublist.List.ReverseMatch].
func (l SubscriptionList) ReverseMatch(pattern string, r *sublist.Result[*Subscription]) {
	listOf(l).ReverseMatch(pattern, r)
}

// HasInterest is [sublist.List.HasInterest].
func (l SubscriptionList) HasInterest(name string) bool { return listOf(l).HasInterest(name) }

// Observe is [sublist.List.Observe].
func (l SubscriptionList) Observe(notify func(sublist.Change[*Subscription])) (cancel func()) {
	return listOf(l).Observe(notify)
}

// Count is [sublist.List.Count].
func (l SubscriptionList) Count() int { return listOf(l).Count() }

// Stats is [sublist.List.Stats].
func (l SubscriptionList) Stats() sublist.Stats { return listOf(l).Stats() }

// Invalidate is [sublist.List.Invalidate].
func (l SubscriptionList) Invalidate() { listOf(l).Invalidate() }

// InvalidateSubject is [sublist.List.InvalidateSubject].
func (l SubscriptionList) InvalidateSubject(name string) { listOf(l).InvalidateSubject(name) }

// all returns the subscriptions of the list.
func (l SubscriptionList) all() []*Subscription {
	var all sublist.Result[*Subscription]
	l.ReverseMatch(">", &all)
	for _, g := range all.Queues {
		all.Plain = append(all.Plain, g.Members...)
	}
	return all.Plain
}

// follow calls update with every later change, and with each subscription that the list has now.
func (l SubscriptionList) follow(update func(sub *Subscription, removed bool)) {
	l.Observe(func(c sublist.Change[*Subscription]) { update(c.Entry, c.Removed) })
	for _, sub := range l.all() {
		update(sub, false)
	}
}
