package hostservice

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/host"
)

const (
	// maxCounterBytes limits the counters of one transform in one account.
	maxCounterBytes = 16 << 20
	// counterOverhead is the memory of a counter beside its key, in bytes.
	counterOverhead = 96
	maxCounterKey   = 1024
	// sweepInterval is the least time between two searches for expired counters.
	sweepInterval = time.Second
)

// counters are those of one transform.
type counters struct {
	users     int      // guarded by Manager.mu
	byAccount sync.Map // of *counterTable

	mu sync.Mutex // guards the fields below; taken before the lock of a table
	// absent says, for the forgotten accounts that have expiring counters, when the last of those expires.
	absent map[string]time.Time
	swept  time.Time // when absent was last searched
}

// errTableDropped says that an empty table was dropped after the caller had got it.
var errTableDropped = errors.New("the table of counters was dropped")

// increment adds to a counter of an account.
func (c *counters) increment(
	account string, payer *budget.Account, key string, delta int64, ttl time.Duration, now time.Time,
) (int64, error) {
	for {
		sum, err := c.of(account, payer).increment(key, delta, ttl, now)
		if !errors.Is(err, errTableDropped) {
			return sum, err
		}
	}
}

// forget drops the expired counters of a forgotten account, and of those that were forgotten before. The other counters
// stay, or a tenant could reset a quota by leaving.
func (c *counters) forget(account string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropExpiredLocked(account, now)
	if now.Sub(c.swept) < sweepInterval {
		return
	}
	c.swept = now
	for name, expires := range c.absent {
		if !now.Before(expires) {
			c.dropExpiredLocked(name, now)
		}
	}
}

func (c *counters) dropExpiredLocked(account string, now time.Time) {
	delete(c.absent, account)
	table, found := c.byAccount.Load(account)
	if !found {
		return
	}
	t := table.(*counterTable)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweepLocked(now)
	switch {
	case t.ended != nil: // the transform is closed
	case len(t.byKey) == 0:
		t.ended = errTableDropped
		c.byAccount.Delete(account)
	case t.lastExpiry.After(now):
		if c.absent == nil {
			c.absent = make(map[string]time.Time)
		}
		c.absent[account] = t.lastExpiry
	}
}

// of returns the table of an account. A new one is charged to payer, which may be nil.
func (c *counters) of(account string, payer *budget.Account) *counterTable {
	table, ok := c.byAccount.Load(account)
	if !ok {
		created := &counterTable{byKey: make(map[string]*counter), lease: payer.NewLease()}
		table, _ = c.byAccount.LoadOrStore(account, created)
	}
	return table.(*counterTable)
}

// free drops all counters, and returns their memory to the budget.
func (c *counters) free() {
	for _, table := range c.byAccount.Range {
		t := table.(*counterTable)
		t.mu.Lock()
		t.byKey = nil
		t.ended = host.ErrClosed
		t.lease.Release()
		t.mu.Unlock()
	}
}

type counter struct {
	value   int64
	expires time.Time // zero for never
}

func (c *counter) expired(now time.Time) bool { return !c.expires.IsZero() && !now.Before(c.expires) }

// counterTable has the counters of one transform in one account.
type counterTable struct {
	mu         sync.Mutex // guards all below
	byKey      map[string]*counter
	ended      error     // why it takes no more increments, or nil
	lastExpiry time.Time // of any counter
	lease      *budget.Lease
	bytes      int
	swept      time.Time
	sweptBytes int // what the last sweep has left
}

func (t *counterTable) increment(key string, delta int64, ttl time.Duration, now time.Time) (int64, error) {
	switch {
	case len(key) > maxCounterKey:
		return 0, fmt.Errorf("%w: a counter key of %d bytes, the limit is %d", host.ErrLimit, len(key), maxCounterKey)
	case ttl < 0:
		return 0, fmt.Errorf("the time to live of a counter is negative: %v", ttl)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended != nil {
		return 0, t.ended
	}
	c := t.byKey[key]
	if c == nil || c.expired(now) {
		var err error
		c, err = t.createLocked(key, ttl, now)
		if err != nil {
			return 0, err
		}
	}
	sum := c.value + delta
	if (sum < c.value) != (delta < 0) {
		return 0, fmt.Errorf("%w: the counter would overflow 64 bits", host.ErrLimit)
	}
	c.value = sum
	if sum == 0 && c.expires.IsZero() { // it equals a missing one
		t.removeLocked(key)
	}
	return sum, nil
}

func (t *counterTable) createLocked(key string, ttl time.Duration, now time.Time) (*counter, error) {
	t.removeLocked(key)
	size := len(key) + counterOverhead
	if t.bytes+size > min(2*t.sweptBytes, maxCounterBytes) && now.Sub(t.swept) >= sweepInterval {
		t.sweepLocked(now)
	}
	if t.bytes+size > maxCounterBytes {
		return nil, fmt.Errorf("%w: the counters of the account fill their %d MiB", host.ErrLimit, maxCounterBytes>>20)
	}
	err := t.lease.Take(int64(size))
	if err != nil {
		if now.Sub(t.swept) >= sweepInterval { // which may make room for the next
			t.sweepLocked(now)
		}
		return nil, fmt.Errorf("%w: %w", host.ErrLimit, err)
	}
	c := new(counter)
	if ttl > 0 {
		c.expires = now.Add(ttl)
	}
	if c.expires.After(t.lastExpiry) {
		t.lastExpiry = c.expires
	}
	t.byKey[strings.Clone(key)] = c // the key may be part of a larger string
	t.bytes += size
	return c, nil
}

func (t *counterTable) removeLocked(key string) {
	if t.byKey[key] != nil {
		delete(t.byKey, key)
		t.bytes -= len(key) + counterOverhead
		t.lease.Return(int64(len(key) + counterOverhead))
	}
}

func (t *counterTable) sweepLocked(now time.Time) {
	for key, c := range t.byKey {
		if c.expired(now) {
			t.removeLocked(key)
		}
	}
	t.swept = now
	t.sweptBytes = t.bytes
}
