package hostservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/host"
)

// firstLoadWait is how long look-ups wait for the first load of a copy, from the first of them on. Without it, the
// first messages after a start, a deployment or an account's first login would fail.
const firstLoadWait = time.Second

// bucketSetKey identifies the copies that transforms can share.
type bucketSetKey struct {
	bucket string
	payer  *budget.Account // of a tenant; otherwise nil
}

// bucketSet has the copies of the buckets with one name, one for each account.
type bucketSet struct {
	bucketSetKey
	manager *Manager
	limits  []int64      // the kv_memory of each user; guarded by Manager.mu
	highest atomic.Int64 // of limits

	ctx      context.Context // ends with close
	cancel   context.CancelFunc
	watchers wait.Group

	mu     sync.Mutex // orders the start of watchers with close
	copies sync.Map   // of *bucketCopy, by account
}

func newBucketSet(m *Manager, key bucketSetKey) *bucketSet {
	set := &bucketSet{bucketSetKey: key, manager: m}
	set.ctx, set.cancel = context.WithCancel(context.Background())
	return set
}

// limit returns the bytes that each copy may have. One copy serves all limits, so raising one needs no new load.
func (set *bucketSet) limit() int64 { return set.highest.Load() }

// setLimitsLocked replaces the limits, of which there must be one. The caller holds Manager.mu.
func (set *bucketSet) setLimitsLocked(limits []int64) {
	set.limits = limits
	before := set.highest.Swap(slices.Max(limits))
	if set.limit() <= before {
		return
	}
	for account, c := range set.copies.Range {
		if c := c.(*bucketCopy); c.isOversized() { // the next look-up starts another copy, and waits for it
			set.copies.CompareAndDelete(account, c)
			c.stop()
		}
	}
}

// copyFor returns the copy for an account, and starts it if necessary. It may return nil once the set is closed.
func (set *bucketSet) copyFor(account string) *bucketCopy {
	if c, ok := set.copies.Load(account); ok {
		return c.(*bucketCopy)
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.ctx.Err() != nil {
		return nil
	}
	ctx, stop := context.WithCancel(set.ctx)
	c := &bucketCopy{now: set.manager.now, settled: make(chan struct{}), stop: stop}
	c.err = fmt.Errorf("%w: the bucket %q is still being loaded", host.ErrNotReady, set.bucket)
	if log := set.manager.changes; log != nil {
		c.reporter = &reporter{log: log, account: account, bucket: set.bucket}
		c.catchUp = newCatchUp()
	}
	other, exists := set.copies.LoadOrStore(account, c)
	if exists {
		stop()
		return other.(*bucketCopy)
	}
	set.watchers.Go(func() {
		defer stop()
		newWatcher(set, account, c).run(ctx)
		set.copies.CompareAndDelete(account, c)
		c.free()
		c.settle()
	})
	return c
}

func (set *bucketSet) close() {
	set.mu.Lock()
	set.cancel()
	set.mu.Unlock()
	set.watchers.Wait()
}

// bucketCopy is what look-ups see of one bucket in one account. Only its watcher changes it.
type bucketCopy struct {
	now      func() time.Time
	stop     func()    // ends its watcher
	reporter *reporter // nil unless the copy is for authenticators
	catchUp  *catchUp  // likewise
	// settled is closed when the first load has ended, or look-ups have waited for it for long enough.
	settled   chan struct{}
	isSettled atomic.Bool
	waiting   sync.Once   // starts the time that they wait
	asked     atomic.Bool // a look-up has found no table since the watcher last checked

	mu    sync.RWMutex // guards all below, and the content of table
	table *table       // nil if the bucket does not exist, or with err
	err   error
}

func (c *bucketCopy) lookup(ctx context.Context, key string) (value []byte, found bool, err error) {
	if c.isLoading() {
		c.waiting.Do(func() { time.AfterFunc(firstLoadWait, c.settle) })
		budget.Pause(ctx, func(ctx context.Context) {
			select {
			case <-c.settled:
			case <-ctx.Done():
			}
		})
	}
	value, found, err = c.read(key)
	call, isLogin := ctx.Value(callKey{}).(*Call)
	if isLogin && !found && err == nil && c.catchUp != nil {
		call.missing.add(c, key)
	}
	return value, found, err
}

func (c *bucketCopy) read(key string) (value []byte, found bool, err error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.table == nil {
		c.asked.Store(true)
		return nil, false, c.err
	}
	if c.reporter != nil && !c.table.isCurrent() {
		return nil, false, errOutOfDate
	}
	e, ok := c.table.entries[key]
	if !ok || e.expires != 0 && e.expires <= c.now().UnixNano() {
		return nil, false, nil
	}
	return e.value, true, nil
}

// isLoading reports whether a look-up would wait.
func (c *bucketCopy) isLoading() bool { return !c.isSettled.Load() }

func (c *bucketCopy) settle() {
	first := c.isSettled.CompareAndSwap(false, true)
	if first {
		close(c.settled)
	}
}

// set replaces the content. Without a table, look-ups fail with err, or find nothing if that is nil.
func (c *bucketCopy) set(t *table, err error) {
	c.mu.Lock()
	if c.reporter != nil {
		c.reporter.replace(c, t, err)
	}
	if c.table != nil && c.table != t {
		c.table.lease.Release()
	}
	c.table = t
	c.err = err
	c.mu.Unlock()
	c.settle()
}

// setMissing drops the content of a bucket that does not exist. For transforms it has no keys, and for authenticators
// look-ups fail with the cause.
func (c *bucketCopy) setMissing(cause error) {
	switch {
	case c.reporter == nil:
		c.set(nil, nil)
	case errors.Is(cause, api.ErrStreamNotFound):
		c.set(nil, ErrNoBucket)
	default:
		c.set(nil, fmt.Errorf("%w: JetStream is unavailable in the account: %w", host.ErrNotReady, cause))
	}
}

// free drops the content of a copy whose watcher has ended.
func (c *bucketCopy) free() {
	if c.table != nil { // only the watcher's goroutine writes it
		c.set(nil, host.ErrClosed)
	}
}
