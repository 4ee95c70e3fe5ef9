package delivery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// globalSubscription is a service's subscription in every account, including future ones. Other servers do not
// learn of it.
type globalSubscription struct {
	target *Target
	config SubscriptionConfig
	except []string
	subs   map[*Account]*Subscription // guarded by Dispatcher.mu
	// suspended names the accounts that are left out. It is guarded by Dispatcher.mu.
	suspended map[string]bool
}

// SubscribeGlobal subscribes t in every account, except to subjects that match one of the exceptions. Other servers
// learn of the subscription only if it has a queue group. Their members of that group get nothing from this server.
func (d *Dispatcher) SubscribeGlobal(t *Target, config SubscriptionConfig, except []string) error {
	for _, pattern := range append([]string{config.Subject}, except...) {
		if !subject.ValidSubscription(pattern) {
			return fmt.Errorf("subject %q cannot be subscribed to", pattern)
		}
	}
	g := &globalSubscription{
		target: t, config: config, except: except,
		subs: make(map[*Account]*Subscription), suspended: make(map[string]bool),
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.globals = append(d.mu.globals, g)
	for _, a := range d.mu.accounts {
		if err := g.subscribeLocked(a); err != nil {
			return err
		}
	}
	return nil
}

// UnsubscribeGlobal removes all global subscriptions of t.
func (d *Dispatcher) UnsubscribeGlobal(t *Target) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.globals = slices.DeleteFunc(d.mu.globals, func(g *globalSubscription) bool {
		if g.target != t {
			return false
		}
		for _, sub := range g.subs {
			sub.Remove()
		}
		return true
	})
}

// SuspendGlobal suspends or resumes the global subscriptions of t in one account, which need not exist yet.
func (d *Dispatcher) SuspendGlobal(t *Target, account string, suspend bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range d.mu.globals {
		if g.target != t || g.suspended[account] == suspend {
			continue
		}
		g.suspended[account] = suspend
		a := d.mu.accounts[account]
		if a == nil {
			continue
		}
		if sub := g.subs[a]; sub != nil {
			sub.Remove()
			delete(g.subs, a)
		}
		if err := g.subscribeLocked(a); err != nil {
			return err
		}
	}
	return nil
}

// subscribeLocked subscribes in one account, unless it is suspended there. It adds no shadows, as the exporters have
// their own subscriptions.
func (g *globalSubscription) subscribeLocked(a *Account) error {
	if g.suspended[a.name] {
		return nil
	}
	sub := NewSubscription(g.target, a, g.config)
	sub.except, sub.localOnly, sub.localFirst = &g.except, sub.queue == "", sub.queue != ""
	if err := listOf(a.interest).Insert(sub); err != nil {
		return err
	}
	g.subs[a] = sub
	return nil
}

// withoutHidden returns the members of a queue group, without those on other servers if a global subscription is
// among them.
func withoutHidden(members []*Subscription) []*Subscription {
	if !slices.ContainsFunc(members, func(s *Subscription) bool { return s.localFirst }) {
		return members
	}
	return slices.DeleteFunc(slices.Clone(members), func(s *Subscription) bool { return s.target.peer != nil })
}

// APIQueue is the queue group in which the JetStream servers take the API requests of servers without JetStream.
const APIQueue = "$JS"

// IsStandingInterest reports whether a server announces this interest for as long as it has an account, whether or not
// anybody uses that.
func IsStandingInterest(subject, queue string) bool {
	return queue == APIQueue || strings.HasPrefix(subject, responsePrefix)
}

// HasSubscribers reports whether the account has a subscription, here or on another server, that does not come with
// the account itself.
func (a *Account) HasSubscribers() bool {
	return slices.ContainsFunc(a.interest.all(), func(s *Subscription) bool {
		isGlobal := s.except != nil
		return !isGlobal && !IsStandingInterest(s.subject, s.queue)
	})
}
