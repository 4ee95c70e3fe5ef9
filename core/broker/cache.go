package broker

import (
	"bytes"
	"hash/maphash"
	"math/rand/v2"
	"sync/atomic"
)

// cacheBudget is the memory all sources' plans may take together.
type cacheBudget struct {
	limit int64
	used  atomic.Int64
}

// take reserves n bytes, or answers false.
func (b *cacheBudget) take(n int) bool {
	if b.used.Add(int64(n)) <= b.limit {
		return true
	}
	b.used.Add(-int64(n))
	return false
}

func (b *cacheBudget) give(n int) { b.used.Add(-int64(n)) }

const (
	// cacheStart is how many plans a source keeps without having to show that it
	// uses them again.
	cacheStart = 64
	// cacheMost bounds one source, whatever the budget.
	cacheMost = 32 << 10
)

// planCache is one source's plans by subject. It belongs to the goroutine that
// serves the source. Beyond its first few plans it takes one only when the
// subject has been missed before: the reply subjects of requests, each used
// once, would else fill it.
type planCache struct {
	budget *cacheBudget
	space  *space // whose plans they are counted among
	plans  map[string]*plan
	last   *plan // the one found last, while it is in plans
	size   int   // bytes reserved
	seen   doorkeeper
	once   plan // for subjects that are not worth a place
}

// find returns the plan for subject, which may be stale, or nil.
func (c *planCache) find(subject []byte) *plan {
	if c.last != nil && string(c.last.subject) == string(subject) {
		return c.last
	}
	if usedOnce(subject) {
		if string(c.once.subject) == string(subject) {
			return &c.once
		}
		return nil
	}
	p := c.plans[string(subject)]
	c.last = p
	return p
}

// place returns the plan to fill for a subject that was not found, in the cache
// if it earns a place there. The result is valid until the next call.
func (c *planCache) place(subject []byte) (p *plan, cached bool) {
	if usedOnce(subject) || len(c.plans) >= cacheStart && !c.seen.again(subject) {
		return &c.once, false
	}
	return &plan{}, true
}

// usedOnce reports whether messages on subject will hardly come back to it later: acknowledgements
// say in theirs which delivery they are about, each request of another account has its own reply, and
// direct gets have as many as a bucket has keys.
func usedOnce(subject []byte) bool {
	return bytes.HasPrefix(subject, []byte(ackPrefix)) || bytes.HasPrefix(subject, []byte(servicePrefix)) ||
		bytes.HasPrefix(subject, []byte(directGetPrefix))
}

const directGetPrefix = "$JS.API.DIRECT.GET."

// keep puts a filled plan into the cache, or a refilled one of another size.
func (c *planCache) keep(p *plan, before int) {
	c.size -= before
	c.budget.give(before)
	if !c.budget.take(p.size) {
		if before > 0 {
			delete(c.plans, string(p.subject))
			c.count(-1)
			c.last = nil
		}
		c.forget(1 + len(c.plans)/4)
		return
	}
	c.size += p.size
	if before > 0 {
		return
	}
	if c.plans == nil {
		c.plans = make(map[string]*plan)
	}
	if len(c.plans) >= cacheMost {
		c.forget(1 + len(c.plans)/4)
	}
	c.plans[string(p.subject)] = p
	c.count(1)
}

// count keeps the statistics of the account.
func (c *planCache) count(n int) {
	if c.space != nil {
		c.space.plans.Add(int64(n))
	}
}

// moveTo counts the plans among another account's: its source was bound to it.
func (c *planCache) moveTo(sp *space) {
	c.count(-len(c.plans))
	c.space = sp
	c.count(len(c.plans))
}

// forget drops n plans, no matter which.
func (c *planCache) forget(n int) {
	c.last = nil
	for key, p := range c.plans {
		if n--; n < 0 {
			return
		}
		delete(c.plans, key)
		c.count(-1)
		c.size -= p.size
		c.budget.give(p.size)
	}
}

// clear drops everything and gives its memory back.
func (c *planCache) clear() {
	c.budget.give(c.size)
	c.count(-len(c.plans))
	*c = planCache{budget: c.budget, space: c.space}
}

// doorkeeper remembers some of the subjects that were missed lately, each by a fingerprint in the slot that its hash leads to. It must hardly
// ever be wrong about one that is new: who answers requests has no others, without end.
type doorkeeper struct {
	slots *[doorkeeperSlots]uint16 // 0: free
}

const doorkeeperSlots = 8 << 10

var doorkeeperSeed = maphash.MakeSeed()

// again notes subject and reports whether it had been noted before. One that keeps coming is recognised soon, if not the second time.
func (d *doorkeeper) again(subject []byte) bool {
	if d.slots == nil {
		d.slots = new([doorkeeperSlots]uint16)
	}
	hash := maphash.Bytes(doorkeeperSeed, subject)
	slot, fingerprint := &d.slots[hash%doorkeeperSlots], max(uint16(hash>>48), 1)
	switch {
	case *slot == fingerprint:
		*slot = 0
		return true
	case *slot == 0 || rand.Uint32()%4 == 0: // not always: two that come in turn would keep each other out
		*slot = fingerprint
	}
	return false
}
