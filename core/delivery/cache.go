package delivery

import (
	"bytes"
	"hash/maphash"
	"math/rand/v2"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/fastpath"
)

const (
	// freeCacheEntries is the number of entries that a cache admits on their first miss.
	freeCacheEntries = 64
	// maxCacheEntries bounds one cache, whatever the budget.
	maxCacheEntries = 32 << 10
)

var matchCaching = fastpath.Enabled("match-cache")

// cacheBudget is the memory, in bytes, that the match caches of all sources share.
type cacheBudget struct {
	limit  int64
	server *budget.Server // may lower the limit; nil if that is configured
	used   atomic.Int64
}

// reserve reports whether n bytes were available.
func (b *cacheBudget) reserve(n int) bool {
	if b.used.Add(int64(n)) <= b.server.CacheLimit(b.limit) {
		return true
	}
	b.release(n)
	return false
}

func (b *cacheBudget) release(n int) { b.used.Add(-int64(n)) }

// matchCache holds one source's entries by subject. Beyond the first few, it admits a subject only on a repeated
// miss, so that single-use reply subjects do not fill it.
type matchCache struct {
	budget     *cacheBudget
	account    *Account        // whose statistics count the entries; may be nil
	share      leafshare.Share // of the entries
	entries    map[string]*matchEntry
	last       *matchEntry // the latest hit
	size       int         // bytes reserved from the budget
	doorkeeper doorkeeper
	scratch    matchEntry // for subjects that are not admitted
}

// find returns the entry for subject, which may be stale, or nil.
func (c *matchCache) find(subject []byte) *matchEntry {
	if isSingleUse(subject) {
		if string(c.scratch.subject) == string(subject) {
			return &c.scratch
		}
		return nil
	}
	c.last = c.entries[string(subject)]
	return c.last
}

// allocate returns the entry to build for a subject that was not found, and whether it is to be stored.
func (c *matchCache) allocate(subject []byte) (e *matchEntry, cached bool) {
	if !matchCaching || isSingleUse(subject) || len(c.entries) >= freeCacheEntries && !c.doorkeeper.seen(subject) {
		return &c.scratch, false
	}
	return new(matchEntry), true
}

// isSingleUse reports whether a subject is unlikely to repeat: an acknowledgement, the reply subject of an imported
// service, or a direct get of one key.
func isSingleUse(subject []byte) bool {
	return bytes.HasPrefix(subject, []byte(ackPrefix)) || bytes.HasPrefix(subject, []byte(responsePrefix)) ||
		bytes.HasPrefix(subject, []byte("$JS.API.DIRECT.GET."))
}

// store adds a new entry, or accounts for a rebuilt one that had oldSize bytes. It evicts if the budget is used up.
func (c *matchCache) store(e *matchEntry, oldSize int) {
	c.size -= oldSize
	c.budget.release(oldSize)
	if !c.budget.reserve(e.size) {
		if oldSize > 0 {
			delete(c.entries, string(e.subject))
			c.count(-1)
		}
		c.evict()
		return
	}
	c.size += e.size
	if oldSize > 0 {
		return
	}
	if c.entries == nil {
		c.entries = make(map[string]*matchEntry)
	}
	if len(c.entries) >= maxCacheEntries {
		c.evict()
	}
	c.entries[string(e.subject)] = e
	c.count(1)
}

// evict drops an arbitrary quarter of the entries.
func (c *matchCache) evict() {
	c.last = nil
	n := 1 + len(c.entries)/4
	for key, e := range c.entries {
		if n--; n < 0 {
			return
		}
		c.remove(key, e)
	}
}

// dropStale drops the entries whose interest has changed.
func (c *matchCache) dropStale() {
	c.last = nil
	for key, e := range c.entries {
		if !e.hasCurrentInterest() {
			c.remove(key, e)
		}
	}
}

func (c *matchCache) remove(key string, e *matchEntry) {
	delete(c.entries, key)
	c.count(-1)
	c.size -= e.size
	c.budget.release(e.size)
}

func (c *matchCache) count(n int) {
	if c.account != nil {
		c.account.cachedMatches.Add(int64(n))
	}
}

// moveTo counts the entries in the statistics of another account.
func (c *matchCache) moveTo(a *Account) {
	c.count(-len(c.entries))
	c.account = a
	c.count(len(c.entries))
}

// clear drops all entries and returns their memory to the budget.
func (c *matchCache) clear() {
	c.budget.release(c.size)
	c.count(-len(c.entries))
	*c = matchCache{budget: c.budget, account: c.account, share: c.share}
}

// doorkeeper is a cache admission filter: a hash table with 16-bit fingerprints of recently missed subjects. False
// positives must be rare, because a responder publishes an endless series of new subjects.
type doorkeeper struct {
	slots *[doorkeeperSlots]uint16 // 0 is a free slot
}

const doorkeeperSlots = 8 << 10

var doorkeeperSeed = maphash.MakeSeed()

// seen records subject and reports whether it was already recorded. A repeating subject may need a few tries.
func (d *doorkeeper) seen(subject []byte) bool {
	if d.slots == nil {
		d.slots = new([doorkeeperSlots]uint16)
	}
	hash := maphash.Bytes(doorkeeperSeed, subject)
	slot, fingerprint := &d.slots[hash%doorkeeperSlots], max(uint16(hash>>48), 1)
	switch {
	case *slot == fingerprint:
		*slot = 0
		return true
	case *slot == 0 || rand.Uint32()%4 == 0: // always replacing would let two alternating subjects evict each other
		*slot = fingerprint
	}
	return false
}
