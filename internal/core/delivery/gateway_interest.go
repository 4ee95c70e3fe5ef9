package delivery

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/sublist"
)

// clusterInterest counts what the whole cluster subscribes to in one account: this server's local interest, and that
// of its routes. It costs nothing until it is tracked.
type clusterInterest struct {
	tracking sync.Once
	active   atomic.Bool

	mu         sync.Mutex
	counted    map[*Subscription]int
	marks      countedMarks
	counts     map[interestKey]int
	responding bool // the reply subjects of imported services are counted
	watchers   []InterestWatcher
	change     [1]Interest // scratch
}

// TrackForGateways starts counting the interest of the cluster, and recording which subscriptions are recent.
func (d *Dispatcher) TrackForGateways(a *Account) {
	c := &a.cluster
	c.tracking.Do(func() {
		c.counted, c.counts = make(map[*Subscription]int), make(map[interestKey]int)
		c.active.Store(true)
		a.interest.Observe(func(change sublist.Change[*Subscription]) { c.update(change.Entry, change.Removed) })
		for _, sub := range allSubscriptions(a.interest) {
			c.update(sub, false)
		}
		a.announceResponsesToGateways()
	})
}

// WatchForGateway passes the interest of the cluster to w, and then every change. Each count is 1 or 0. The account
// must be tracked. The returned function ends the calls; with withdraw, the last one withdraws all interest.
func (a *Account) WatchForGateway(w InterestWatcher) (cancel func(withdraw bool)) {
	c := &a.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	w.InterestChanged(c.listLocked(1))
	c.watchers = append(c.watchers, w)
	return func(withdraw bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.watchers = slices.DeleteFunc(c.watchers, func(other InterestWatcher) bool { return other == w })
		if withdraw {
			w.InterestChanged(c.listLocked(0))
		}
	}
}

func (c *clusterInterest) listLocked(count int) []Interest {
	all := make([]Interest, 0, len(c.counts))
	for key := range c.counts {
		all = append(all, key.interest(count))
	}
	return all
}

// update makes the counts reflect a subscription as it is now. Repeating it changes nothing.
func (c *clusterInterest) update(sub *Subscription, removed bool) {
	local := sub.announced()
	if !local && (sub.target.peer == nil || sub.target.kind != KindRouter) {
		return
	}
	if local && !removed {
		sub.account.recent.Add(sub.subject)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if delta := recount(c.counted, sub, removed); delta != 0 {
		c.addLocked(interestKey{sub.subject, sub.queue}, delta)
	}
	delta := c.marks.recount(sub, removed)
	if delta != 0 {
		c.addLocked(sub.streamMarkKey(), delta)
	}
}

func (c *clusterInterest) addLocked(key interestKey, delta int) {
	before := c.counts[key]
	after := before + delta
	if c.counts[key] = after; after == 0 {
		delete(c.counts, key)
	}
	if before == 0 || after == 0 {
		c.change[0] = key.interest(min(after, 1))
		for _, w := range c.watchers {
			w.InterestChanged(c.change[:])
		}
	}
}

// announceResponsesToGateways adds the reply subjects of the account's services, once there are any.
func (a *Account) announceResponsesToGateways() {
	c := &a.cluster
	if !c.active.Load() || !a.local.responding.Load() {
		return
	}
	a.recent.Add(a.responseWildcard())
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.responding {
		c.responding = true
		c.addLocked(interestKey{subject: a.responseWildcard()}, 1)
	}
}
