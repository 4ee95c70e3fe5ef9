package consensus

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/sdk/storage"
)

const (
	defaultLogBytes      = 64 << 20
	defaultStoreLogBytes = 256 << 20
	// trimSlack is how much must be removable before a log is trimmed. It is small, so that a store can drop the
	// entries of many groups from its buffers before it has written them a second time.
	trimSlack = 128 << 10
	// logOverdraft is the factor by which a leader exceeds its limit for members that are up but behind.
	logOverdraft = 5
	// cacheBytes limits the data of durable entries that a group keeps in memory.
	cacheBytes = 16 << 20
)

// logBudget is shared by the Raft logs of one store.
type logBudget struct {
	limit  int64
	used   atomic.Int64
	groups atomic.Int64
}

// share returns the limit of one log: its own while the store is within budget, otherwise an equal share.
func (b *logBudget) share(own int64) int64 {
	if b.used.Load() <= b.limit {
		return own
	}
	return min(own, b.limit/max(b.groups.Load(), 1))
}

// retention says which entries are still of use. The entry at each index stays too, since an append names it.
type retention struct {
	applied    uint64
	needed     uint64 // all members that are up have the log up to here
	replicated uint64 // all members have
	erase      uint64
	limit      int64
}

// maintainLog releases the entries that nobody needs any more.
func (g *Group) maintainLog(in *instance) {
	g.mu.Lock()
	at := g.position
	g.mu.Unlock()
	r := retention{applied: at.index, erase: at.erase, limit: g.budget.share(g.logBytes)}
	r.needed, r.replicated = in.retained()
	if at.incomplete() { // entries are not applied, and the source of the copy may be behind
		r.applied = 0
	}
	if in.disk.log.trim(r) {
		in.disk.writer.send()
	}
}

// trim evicts and removes entries, and reports whether it has queued a write.
func (l *raftLog) trim(r retention) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	applied := min(r.applied, l.durable)
	needed := min(r.needed, applied)
	for l.cachedFrom <= needed {
		l.evictLocked()
	}
	for l.cacheIsFullLocked() {
		l.evictLocked()
	}

	first, slack := l.first, min(trimSlack, r.limit/4)
	if free := min(r.replicated, applied); l.offsetLocked(free)-l.start >= slack {
		first = max(first, free)
	}
	if l.bytesFromLocked(first) > r.limit+slack {
		for first < needed && l.bytesFromLocked(first) > r.limit {
			first++
		}
	}
	if l.bytesFromLocked(first) > logOverdraft*r.limit+slack {
		for first < applied && l.bytesFromLocked(first) > logOverdraft*r.limit {
			first++
		}
	}
	if needed >= r.erase {
		first = max(first, r.erase)
	}
	erase := l.erased < r.erase && (first > l.first || first >= r.erase)
	if first == l.first && !erase {
		return false
	}
	var ops []storage.Op
	if erase { // the range includes entries that were trimmed earlier, which the store may still have on its disk
		l.erased = first
		erased := []storage.Range{{First: 1, Last: first - 1}}
		ops = append(ops, storage.Op{Kind: storage.Remove, Log: l.id, Ranges: erased, Erase: true})
	}
	l.dropBeforeLocked(first)
	ops = append(ops, storage.Op{Kind: storage.TruncateBefore, Log: l.id, Seq: first})
	l.writer.enqueue(storage.Deferred, ops, nil)
	return true
}

// cacheIsFullLocked reports whether the durable entries in memory exceed their limit, or their share of the server's.
func (l *raftLog) cacheIsFullLocked() bool {
	durable := max(l.bytesFromLocked(l.cachedFrom)-l.bytesFromLocked(min(l.durable, l.lastLocked())+1), 0)
	l.cached.Set(durable)
	return durable > 0 && (l.bytesFromLocked(l.cachedFrom) > cacheBytes || l.cached.Exceeds(100, 0))
}

// evictLocked forgets the data of the oldest cached entry.
func (l *raftLog) evictLocked() {
	if s := &l.slots[l.cachedFrom-l.first]; s.kind == raft.LogCommand {
		s.data = nil
	}
	l.cachedFrom++
}

func (l *raftLog) dropBeforeLocked(first uint64) {
	start := l.offsetLocked(first)
	l.budget.used.Add(l.start - start)
	clear(l.slots[:first-l.first])
	l.slots = l.slots[first-l.first:]
	l.first = first
	l.start = start
	l.cachedFrom = max(l.cachedFrom, first)
	for len(l.memberships) > 1 && l.memberships[1].index < first {
		l.memberships = l.memberships[1:]
	}
}
