package jetstream

import (
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// The server's statistics include the copies that it does not lead. Each copy keeps its part of them current, so that
// reading them visits no stream.

// followerTotals sums the copies of an account's streams that have data on this server and are not served by it.
type followerTotals struct{ used, reserved storageBytes }

// copyShare is what one copy has added to the totals.
type copyShare struct {
	totals           *followerTotals
	counted          atomic.Bool // it belongs in totals
	used             atomic.Int64
	reserved, groups int64 // guarded by localCopy.serviceMu
}

func (c *cluster) followerTotals(account string) *followerTotals {
	totals, found := c.followers.Load(account)
	if !found {
		totals, _ = c.followers.LoadOrStore(account, new(followerTotals))
	}
	return totals.(*followerTotals)
}

// addFollowerTotals adds an account's followerTotals to u.
func (c *cluster) addFollowerTotals(account string, u *api.Usage) {
	totals, found := c.followers.Load(account)
	if !found {
		return
	}
	t := totals.(*followerTotals)
	u.Memory += uint64(t.used[api.MemoryStorage].Load())
	u.Storage += uint64(t.used[api.FileStorage].Load())
	u.ReservedMemory += uint64(t.reserved[api.MemoryStorage].Load())
	u.ReservedStorage += uint64(t.reserved[api.FileStorage].Load())
}

// Reconciled implements controller.Observer.
func (l *localCopy) Reconciled() {
	l.serviceMu.Lock()
	defer l.serviceMu.Unlock()
	l.updateShareLocked()
}

// updateShareLocked makes the copy's share match its role and its data.
func (l *localCopy) updateShareLocked() {
	c, e := l.cluster, l.Stream()
	known := c.localCopy(l.ID()) == l // the controller may have dropped it
	counted := known && e != nil && l.served.Load() == nil && l.Assignment().Role(c.name) != meta.Obsolete
	var reserved, groups int64
	if counted {
		reserved = l.Assignment().MaxBytes
	}
	if known && l.Replica() != nil {
		groups = 1
	}
	l.share.totals.reserved[l.storage].Add(reserved - l.share.reserved)
	l.share.reserved = reserved
	c.groups.Add(groups - l.share.groups)
	l.share.groups = groups
	wasCounted := l.share.counted.Swap(counted)
	switch {
	case e == nil:
		l.setShareBytes(0)
	case counted || wasCounted:
		e.Held(l.setShareBytes)
	}
}

// setShareBytes receives the size of the copy's stream, which must be locked if there is one.
func (l *localCopy) setShareBytes(bytes int64) {
	if !l.share.counted.Load() {
		bytes = 0
	}
	l.share.totals.used[l.storage].Add(bytes - l.share.used.Swap(bytes))
}
