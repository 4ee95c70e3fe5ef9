package meta

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
)

const usageMethod = "meta.usage"

// usageReports is the exchange of usage. It is guarded by Cluster.mu.
type usageReports struct {
	collect func() []Usage
	remote  func(account string, usage []Usage)
	encoded []byte          // this server's latest report
	stale   map[string]bool // accounts whose sums have changed
	counted map[string]bool // the servers in those sums
	due     bool            // a collection was asked for before its time
}

// ReportUsage has collect called every second for this server's usage. remote gets the sums, by tier, of the other
// servers for an account whenever they change; none means that they hold nothing. A server that is offline counts with
// its last report. Both functions are called on one goroutine and must not block. Nil functions end the calls.
func (c *Cluster) ReportUsage(collect func() []Usage, remote func(account string, usage []Usage)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.usage.collect = collect
	c.usage.remote = remote
	c.usage.counted = nil
	signal(c.wake)
}

func (c *Cluster) receiveUsage(from string, body []byte) {
	var usage []Usage
	if err := json.Unmarshal(body, &usage); err != nil {
		c.log.Warn("Ignoring a malformed usage report", "server", from)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peerLocked(from)
	c.usage.invalidate(p.usage)
	c.usage.invalidate(usage)
	p.setUsage(usage)
	signal(c.wake)
}

func (r *usageReports) invalidate(usage []Usage) {
	if r.stale == nil {
		r.stale = make(map[string]bool)
	}
	for i := range usage {
		r.stale[usage[i].Account] = true
	}
}

func (p *peer) setUsage(usage []Usage) {
	p.usage = usage
	p.used = [2]int64{}
	for i := range usage {
		p.used[storageIndex(false)] += usage[i].File
		p.used[storageIndex(true)] += usage[i].Memory
	}
}

// RefreshUsage has this server's usage reported without waiting for the next second. It does not block.
func (c *Cluster) RefreshUsage() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.usage.due = true
	signal(c.wake)
}

// exchangeUsage sends this server's usage where it is missing, and passes on the sums that have changed.
func (c *Cluster) exchangeUsage(collectNow bool) {
	c.mu.Lock()
	collect := c.usage.collect
	collectNow = collectNow || c.usage.due
	c.usage.due = false
	c.mu.Unlock()
	if collectNow && collect != nil {
		usage := collect()
		slices.SortFunc(usage, func(a, b Usage) int {
			return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Tier, b.Tier))
		})
		encoded, _ := json.Marshal(usage) // numbers and strings always encode
		c.mu.Lock()
		c.usage.encoded = encoded
		c.peers[c.name].setUsage(usage)
		c.mu.Unlock()
	}
	c.mu.Lock()
	for name, p := range c.peers {
		report := c.usage.encoded
		if p.member && name != c.name && !bytes.Equal(p.sentUsage, report) &&
			c.network.Notify(name, usageMethod, report) {
			p.sentUsage = report
		}
	}
	remote, sums := c.usage.remote, c.staleSumsLocked()
	c.mu.Unlock()
	for account, usage := range sums {
		if remote != nil {
			remote(account, usage)
		}
	}
}

// staleSumsLocked returns the usage of the other members for the accounts in which it has changed.
func (c *Cluster) staleSumsLocked() map[string][]Usage {
	r := &c.usage
	if r.counted == nil {
		r.counted = make(map[string]bool)
	}
	for name, p := range c.peers {
		if counts := name != c.name && c.state.member(name) != nil; counts != r.counted[name] {
			r.counted[name] = counts
			r.invalidate(p.usage)
		}
	}
	if len(r.stale) == 0 {
		return nil
	}
	sums := make(map[string][]Usage, len(r.stale))
	for account := range r.stale {
		sums[account] = nil
	}
	for name, p := range c.peers {
		for _, u := range p.usage {
			if r.counted[name] && r.stale[u.Account] {
				sums[u.Account] = addUsage(sums[u.Account], u)
			}
		}
	}
	clear(r.stale)
	return sums
}

func addUsage(tiers []Usage, u Usage) []Usage {
	i := slices.IndexFunc(tiers, func(t Usage) bool { return t.Tier == u.Tier })
	if i < 0 {
		return append(tiers, u)
	}
	t := &tiers[i]
	t.Memory += u.Memory
	t.File += u.File
	t.Consumers += u.Consumers
	t.APITotal += u.APITotal
	t.APIErrors += u.APIErrors
	return tiers
}
