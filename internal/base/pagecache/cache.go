package pagecache

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/budget"
)

// DefaultLimit is the budget in bytes unless one is configured.
const DefaultLimit = 64 << 20

// Cache accounts for pages and evicts them. It is safe for concurrent use. It always keeps the newest page.
type Cache struct {
	mu     sync.Mutex
	queue  list.List // of *ticket, the next to be evicted first
	stats  Stats
	server *budget.Server // may lower DefaultLimit; nil if there is none
}

// Stats describes a cache.
type Stats struct {
	Limit     int64 // bytes
	Bytes     int64
	Pages     int
	Loads     uint64 // pages ever added
	Evictions uint64 // pages dropped to stay within the limit
}

// ticket is a page's place in the queue.
type ticket struct {
	bytes   int64
	used    atomic.Bool   // since its last turn
	element *list.Element // guarded by Cache.mu
	vacate  func()        // empties the slot
}

// New returns a cache with a limit in bytes.
func New(limit int64) *Cache { return &Cache{stats: Stats{Limit: limit}} }

// SetLimit changes the limit, and evicts what exceeds it.
func (c *Cache) SetLimit(limit int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Limit = limit
	c.makeRoomLocked(0)
}

// Server returns the budget that SetServer has set, or nil.
func (c *Cache) Server() *budget.Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.server
}

// SetServer lets a server's memory budget lower the default limit.
func (c *Cache) SetServer(s *budget.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server = s
	c.makeRoomLocked(0)
}

func (c *Cache) limitLocked() int64 {
	if c.stats.Limit == DefaultLimit {
		return c.server.CacheLimit(DefaultLimit)
	}
	return c.stats.Limit
}

// Stats returns the current figures.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.stats
	stats.Limit, stats.Pages = c.limitLocked(), c.queue.Len()
	return stats
}

func (c *Cache) makeRoomLocked(bytes int64) {
	limit := c.limitLocked()
	for chances := c.queue.Len(); c.queue.Len() > 0 && c.stats.Bytes+bytes > limit; chances-- {
		t := c.queue.Front().Value.(*ticket)
		used := t.used.Swap(false)
		if used && chances > 0 {
			c.queue.MoveToBack(t.element)
			continue
		}
		c.removeLocked(t)
		c.stats.Evictions++
	}
}

func (c *Cache) removeLocked(t *ticket) {
	c.queue.Remove(t.element)
	c.stats.Bytes -= t.bytes
	t.vacate()
}

// Slot holds one page while it is cached. The zero Slot is empty. It is safe for concurrent use with one cache.
type Slot[T any] struct{ entry atomic.Pointer[entry[T]] }

type entry[T any] struct {
	ticket
	page *T
}

// Get returns the page, or nil.
func (s *Slot[T]) Get() *T {
	e := s.entry.Load()
	if e == nil {
		return nil
	}
	if !e.used.Load() {
		e.used.Store(true)
	}
	return e.page
}

// Put caches a page that takes some bytes, in place of the slot's current one.
func (s *Slot[T]) Put(c *Cache, page *T, bytes int) {
	e := &entry[T]{ticket{bytes: int64(bytes), vacate: func() { s.entry.Store(nil) }}, page}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := s.entry.Load(); old != nil {
		c.removeLocked(&old.ticket)
	}
	c.makeRoomLocked(e.bytes)
	e.element = c.queue.PushBack(&e.ticket)
	c.stats.Bytes += e.bytes
	c.stats.Loads++
	s.entry.Store(e)
}

// Drop empties the slot.
func (s *Slot[T]) Drop(c *Cache) {
	if s.entry.Load() == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := s.entry.Load(); e != nil {
		c.removeLocked(&e.ticket)
	}
}

type key struct{}

// With returns a context that passes a cache to the Open of a storage driver or of the stream engine.
func With(ctx context.Context, c *Cache) context.Context { return context.WithValue(ctx, key{}, c) }

// From returns the cache that a context carries, or else a new one with the default limit.
func From(ctx context.Context) *Cache {
	if c, ok := ctx.Value(key{}).(*Cache); ok {
		return c
	}
	return New(DefaultLimit)
}
