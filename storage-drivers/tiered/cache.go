package tiered

import (
	"container/list"
	"sync"
	"time"

	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// cacheIdle is the time after which an unused item leaves the cache.
const cacheIdle = time.Minute

// tableIndex stands for an extent's table in a cacheKey.
const tableIndex = -1

type cacheKey struct {
	extent *extent
	index  int // of a block, or tableIndex
}

// item is a table, or a block that is or is being downloaded.
type item struct {
	key   cacheKey
	cost  int64
	table *format.Table

	ready chan struct{} // closed when block or err is set
	block *format.Block
	err   error

	// Guarded by the cache's lock:
	element *list.Element // nil once the item has left the cache
	usedAt  time.Time
	window  int64 // the read-ahead that brought the block, in bytes; 0 once a reader has come
}

// cache holds the tables and blocks that were used last, within a budget. It is safe for concurrent use.
type cache struct {
	budget int64

	mu      sync.Mutex
	items   map[cacheKey]*item
	order   list.List // the most recently used first
	used    int64
	loading int64 // cost of the blocks that are being downloaded
}

func newCache(budget int64) *cache { return &cache{budget: budget, items: make(map[cacheKey]*item)} }

func (c *cache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

// useLocked returns an item and marks it as used, or returns nil.
func (c *cache) useLocked(key cacheKey) *item {
	it := c.items[key]
	if it != nil {
		c.order.MoveToFront(it.element)
		it.usedAt = time.Now()
	}
	return it
}

// addLocked adds or replaces an item. One that exceeds the budget stays until the next is added.
func (c *cache) addLocked(it *item) {
	if old := c.items[it.key]; old != nil {
		c.removeLocked(old)
	}
	for c.used+it.cost > c.budget && c.order.Len() > 0 {
		c.removeLocked(c.oldestLocked())
	}
	c.items[it.key] = it
	c.used += it.cost
	it.element = c.order.PushFront(it)
	it.usedAt = time.Now()
}

func (c *cache) oldestLocked() *item { return c.order.Back().Value.(*item) }

func (c *cache) removeLocked(it *item) {
	if it.element != nil {
		c.order.Remove(it.element)
		it.element = nil
		delete(c.items, it.key)
		c.used -= it.cost
	}
}

func (c *cache) table(e *extent) *format.Table {
	c.mu.Lock()
	defer c.mu.Unlock()
	if it := c.useLocked(cacheKey{e, tableIndex}); it != nil {
		return it.table
	}
	return nil
}

func (c *cache) addTable(e *extent, t *format.Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addLocked(&item{key: cacheKey{e, tableIndex}, cost: int64(t.Size), table: t})
}

// blockCost estimates the memory of a decompressed block.
func blockCost(b *format.BlockInfo) int64 {
	const perRecord, perBlock = 28, 400
	return int64(b.Bytes + b.Count*perRecord + perBlock)
}

// beginLocked adds a block that the caller will download and pass to finish.
func (c *cache) beginLocked(ref blockRef, window int64) *item {
	it := &item{key: ref.key(), cost: blockCost(ref.info()), ready: make(chan struct{}), window: window}
	c.addLocked(it)
	c.loading += it.cost
	return it
}

// finish ends a download. A failure is not cached.
func (c *cache) finish(it *item, block *format.Block, err error) {
	it.block = block
	it.err = err
	c.mu.Lock()
	c.loading -= it.cost
	if err != nil {
		c.removeLocked(it)
	}
	c.mu.Unlock()
	close(it.ready)
}

// removeIf removes the items that a function selects.
func (c *cache) removeIf(selects func(*item) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, it := range c.items {
		if selects(it) {
			c.removeLocked(it)
		}
	}
}

func (c *cache) clear() { c.removeIf(func(*item) bool { return true }) }

// expire removes the items that have not been used for a while.
func (c *cache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.order.Len() > 0 && time.Since(c.oldestLocked().usedAt) > cacheIdle {
		c.removeLocked(c.oldestLocked())
	}
}
