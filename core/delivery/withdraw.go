package delivery

import "github.com/trellismq/trellis/core/sublist"

// Withdraw tells routes and gateways that a service has no interest in some of its subjects. The subscriptions
// stay, so it still gets the messages that are on their way. restore announces again those that still exist.
func (a *Account) Withdraw(service *Target, subjects []string) (restore func()) {
	var subs []*Subscription
	for _, name := range subjects {
		subs = a.appendSubscriptionsOf(subs, service, name)
	}
	for _, sub := range subs {
		sub.setAnnounced(false)
	}
	return func() {
		for _, sub := range subs {
			if sub.closed.Load() {
				continue
			}
			sub.setAnnounced(true)
			if sub.closed.Load() { // it was removed concurrently
				sub.setAnnounced(false)
			}
		}
	}
}

// appendSubscriptionsOf appends a target's plain subscriptions that cover a subject, and their shadows.
func (a *Account) appendSubscriptionsOf(subs []*Subscription, t *Target, name string) []*Subscription {
	var found sublist.Result[*Subscription]
	a.interest.Match(name, &found)
	for _, sub := range found.Plain {
		if sub.target != t {
			continue
		}
		subs = append(subs, sub)
		if shadows := sub.shadows.Load(); shadows != nil {
			subs = append(subs, *shadows...)
		}
	}
	return subs
}

func (s *Subscription) setAnnounced(announced bool) {
	s.account.TrackForRoutes()
	s.countForRoutes(!announced)
	s.countForGateways(!announced)
}
