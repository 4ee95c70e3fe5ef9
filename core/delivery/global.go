package delivery

import (
	"fmt"
	"maps"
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
}

// suspension leaves an account out of the global subscriptions of a target, or of all targets if that is nil.
type suspension struct {
	target  *Target
	account string
}

// SubscribeGlobal subscribes t in every account, except to subjects that match one of the exceptions. Other servers
// learn of the subscription only if it has a queue group. Their members of that group get nothing from this server.
func (d *Dispatcher) SubscribeGlobal(t *Target, config SubscriptionConfig, except []string) error {
	for _, pattern := range append([]string{config.Subject}, except...) {
		if !subject.ValidSubscription(pattern) {
			return fmt.Errorf("subject %q cannot be subscribed to", pattern)
		}
	}
	g := &globalSubscription{target: t, config: config, except: except, subs: make(map[*Account]*Subscription)}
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
	maps.DeleteFunc(d.mu.suspended, func(s suspension, _ bool) bool { return s.target == t })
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

// SuspendGlobal suspends or resumes the global subscriptions of t in one account, which need not exist yet. A nil t
// stands for all targets, and leaves the suspensions of single targets as they are.
func (d *Dispatcher) SuspendGlobal(t *Target, account string, suspend bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	key, a := suspension{t, account}, d.mu.accounts[account]
	if d.mu.suspended[key] == suspend {
		return nil
	}
	d.mu.suspended[key] = suspend
	for _, g := range d.mu.globals {
		if a == nil || t != nil && g.target != t {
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

// SuspendsAllGlobal reports whether the global subscriptions of all targets are suspended in an account.
func (d *Dispatcher) SuspendsAllGlobal(account string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.suspended[suspension{nil, account}]
}

// subscribeLocked subscribes in one account, unless it is suspended there. It adds no shadows, as the exporters have
// their own subscriptions.
func (g *globalSubscription) subscribeLocked(a *Account) error {
	suspended := a.dispatcher.mu.suspended
	if suspended[suspension{g.target, a.name}] || suspended[suspension{nil, a.name}] {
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
