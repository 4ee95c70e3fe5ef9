package meta

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// A server of release 0.11 or earlier reports one sum for each account and tier, over the streams that it leads, and
// expects the same.

const sumsMethod = "meta.usage"

// usageSum has the bytes of single replicas. Its tier is "R" and their number.
type usageSum struct {
	Account string `json:"account"`
	Tier    string `json:"tier,omitempty"`
	Memory  int64  `json:"memory,omitempty"`
	File    int64  `json:"file,omitempty"`
}

// ledSumsLocked returns this server's report.
func (c *Cluster) ledSumsLocked() []byte {
	if c.exchange.sums != nil {
		return c.exchange.sums
	}
	byTier := make(map[usageSum]usageSum)
	for id, s := range c.usage.streams {
		a := c.state.streams[id]
		if s.led == nil || s.bytes == 0 || a == nil {
			continue
		}
		tier := usageSum{Account: a.Account, Tier: "R" + strconv.Itoa(a.Replicas)}
		sum := cmp.Or(byTier[tier], tier)
		if a.Memory {
			sum.Memory += s.bytes
		} else {
			sum.File += s.bytes
		}
		byTier[tier] = sum
	}
	sums := slices.SortedFunc(maps.Values(byTier), func(a, b usageSum) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Tier, b.Tier))
	})
	c.exchange.sums, _ = json.Marshal(sums) // numbers and strings always encode
	return c.exchange.sums
}

func (c *Cluster) receiveSums(from string, body []byte) {
	var sums []usageSum
	if err := json.Unmarshal(body, &sums); err != nil {
		c.log.Warn("Ignoring a malformed usage report", "server", from)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applySumsLocked(c.peerLocked(from), sums)
}

func (c *Cluster) applySumsLocked(from *peer, sums []usageSum) {
	from.sums = sums
	from.hasOldSums = false
	from.local = LocalBytes{}
	for _, sum := range sums {
		from.local.File += sum.File
		from.local.Memory += sum.Memory
	}
	c.recountAllLocked() // it may have taken over streams
}

// recountSumsLocked adds the sums of an older server to the accounts.
func (c *Cluster) recountSumsLocked(p *peer) {
	if len(p.sums) == 0 && len(p.charged) == 0 {
		return
	}
	charged := make(map[*atomic.Int64]int64)
	for _, sum := range p.sums {
		replicas, _ := strconv.Atoi(strings.TrimPrefix(sum.Tier, "R")) // what is no number counts as one replica
		if c.sumCountsLocked(p, sum.Account, replicas) {
			account := c.usage.account(sum.Account)
			charged[account.counter(replicas, false)] += sum.File
			charged[account.counter(replicas, true)] += sum.Memory
		}
	}
	for counter, old := range p.charged {
		if _, stays := charged[counter]; !stays {
			counter.Add(-old)
		}
	}
	for counter, bytes := range charged {
		counter.Add(bytes - p.charged[counter])
	}
	p.charged = charged
}

// sumCountsLocked reports whether an older server's sum for a tier counts. If the server is down, others take over its
// streams and report them, so the sum counts only as long as one of them cannot get a leader.
func (c *Cluster) sumCountsLocked(p *peer, account string, replicas int) bool {
	switch {
	case c.state.member(p.Info.Name) == nil:
		return false
	case p.isCountedOnline():
		return true
	}
	for _, a := range c.state.accounts[account] {
		if a.Replicas == replicas && slices.Contains(a.Members, p.Info.Name) && !c.hasOnlineMajorityLocked(a) {
			return true
		}
	}
	return false
}

// isCountedOnline is false for an older server from its return until its first report, as if it were still down.
func (p *peer) isCountedOnline() bool { return p.member && !p.hasOldSums }

// olderServerMayLeadLocked reports whether a stream that no other server reports may be in the sums of an older one.
func (c *Cluster) olderServerMayLeadLocked(a *Assignment) bool {
	isOlder := func(server string) bool {
		p := c.peers[server]
		return p != nil && p.member && !p.StreamUsage
	}
	return slices.ContainsFunc(a.Members, isOlder) && c.hasOnlineMajorityLocked(a)
}

func (c *Cluster) hasOnlineMajorityLocked(a *Assignment) bool {
	online := 0
	for _, server := range a.Members {
		if p := c.peers[server]; p != nil && p.isCountedOnline() {
			online++
		}
	}
	return online > len(a.Members)/2
}
