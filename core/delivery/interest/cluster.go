package interest

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Cluster counts what the whole cluster subscribes to in one account: this server's local interest, and that of its
// routes. It is safe for concurrent use.
type Cluster struct {
	tracking sync.Once
	tracked  atomic.Bool

	mu         sync.Mutex // guards the fields below
	counted    weights
	marks      countedMarks
	counts     map[interestKey]int
	responding bool // the reply subjects of imported services are counted
	watchers   []Watcher
	change     [1]Entry // scratch
}

// Track starts counting. Only its first call runs follow, which must pass on all present and future subscriptions.
func (c *Cluster) Track(follow func()) {
	c.tracking.Do(func() {
		c.counted = make(weights)
		c.counts = make(map[interestKey]int)
		c.tracked.Store(true)
		follow()
	})
}

// Tracked reports whether Track has been called. The other methods need that.
func (c *Cluster) Tracked() bool { return c.tracked.Load() }

// Watch passes the interest of the cluster to w, and then every change. Each count is 1 or 0. The returned
// function ends the calls; with withdraw, the last one withdraws all interest.
func (c *Cluster) Watch(w Watcher) (cancel func(withdraw bool)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.InterestChanged(c.listLocked(1))
	c.watchers = append(c.watchers, w)
	return func(withdraw bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.watchers = slices.DeleteFunc(c.watchers, func(other Watcher) bool { return other == w })
		if withdraw {
			w.InterestChanged(c.listLocked(0))
		}
	}
}

func (c *Cluster) listLocked(count int) []Entry {
	all := make([]Entry, 0, len(c.counts))
	for key := range c.counts {
		all = append(all, key.entry(count))
	}
	return all
}

func (c *Cluster) addLocked(key interestKey, delta int) {
	before := c.counts[key]
	after := before + delta
	c.counts[key] = after
	if after == 0 {
		delete(c.counts, key)
	}
	if before == 0 || after == 0 {
		c.change[0] = key.entry(min(after, 1))
		for _, w := range c.watchers {
			w.InterestChanged(c.change[:])
		}
	}
}

// Update makes the counts reflect a subscription as it is now.
func (c *Cluster) Update(sub Subscription, removed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	facts := sub.Facts()
	delta := c.counted.recount(&facts, removed)
	if delta != 0 {
		c.addLocked(facts.key(), delta)
	}
	delta = c.marks.recount(&facts, removed)
	if delta != 0 {
		c.addLocked(facts.markKey(), delta)
	}
}

// AddResponses adds permanent interest in the reply subjects of the account's services. Only its first call counts.
func (c *Cluster) AddResponses(pattern string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.responding {
		c.responding = true
		c.addLocked(interestKey{subject: pattern}, 1)
	}
}
