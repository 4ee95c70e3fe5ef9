package host

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// maxCachedResults limits the cached results of one driver.
const maxCachedResults = 1 << 14

// cache deduplicates and caches the calls to one open driver. Attempts with the same cache key share a call in
// progress, and then its result if the configuration sets a cache duration. It is safe for concurrent use.
type cache struct {
	description *auth.Description
	ttl         time.Duration // how long results are cached; 0 disables that
	now         func() time.Time
	secret      []byte // HMAC key, so that a cacheKey cannot be used to guess passwords

	mu    sync.Mutex // guards all below
	calls map[cacheKey]*sharedCall
	// When young is full or older than ttl, it replaces old, whose results are dropped.
	young, old map[cacheKey]cachedResult
	rotated    time.Time
}

// cacheKey is the keyed hash of the attempt fields that determine the result.
type cacheKey [sha256.Size]byte

type cachedResult struct {
	result  // accepts or rejects
	expires time.Time
}

// sharedCall is a call that is canceled when its last waiter leaves.
type sharedCall struct {
	*call
	cancel  context.CancelFunc
	waiters int
}

func newCache(d *auth.Description, ttl time.Duration, now func() time.Time) *cache {
	c := &cache{
		description: d, ttl: ttl, now: now, secret: make([]byte, sha256.Size), calls: make(map[cacheKey]*sharedCall),
	}
	_, _ = rand.Read(c.secret) // never fails
	return c
}

// get returns the result for an attempt: from the cache, from a call in progress with the same key, or from a new call
// made with start. A re-authentication always makes its own call, and so does every attempt if the driver has no cache
// key.
func (c *cache) get(
	ctx context.Context, attempt *auth.Attempt, recheck bool,
	start func(context.Context, *auth.Attempt, func(result)) *call,
) result {
	if len(c.description.CacheKey) == 0 {
		return start(ctx, attempt, func(result) {}).wait(ctx)
	}
	key := c.key(attempt)
	if recheck {
		return start(ctx, attempt, func(res result) { c.dropIfOutdated(key, res) }).wait(ctx)
	}
	c.mu.Lock()
	if res, ok := c.lookup(key); ok {
		c.mu.Unlock()
		res.cached = true
		return res
	}
	shared := c.calls[key]
	if shared == nil {
		shared = new(sharedCall)
		var callCtx context.Context
		callCtx, shared.cancel = context.WithCancel(context.WithoutCancel(ctx))
		shared.call = start(callCtx, attempt, func(res result) { c.complete(key, shared, res) })
		c.calls[key] = shared
	}
	shared.waiters++
	c.mu.Unlock()

	leave := func() { c.leave(key, shared) }
	stop := context.AfterFunc(ctx, leave)
	res := shared.wait(ctx)
	if stop() {
		leave()
	}
	return res
}

// key returns an attempt's cache key. Strings are quoted before hashing, so that different attempts never produce the
// same text.
func (c *cache) key(attempt *auth.Attempt) cacheKey {
	a := c.description.Deciding(attempt)
	hash := hmac.New(sha256.New, c.secret)
	fmt.Fprintf(hash, "%q %q %t %q %q %q %q %q %q %q %q %q %d", a.Type, a.Proxy, a.Default, a.Remote.Addr(),
		a.User, a.Password, a.Token, a.NKey, a.JWT, a.Name, a.Lang, a.Version, a.Protocol)
	if t := a.TLS; t != nil {
		fmt.Fprintf(hash, " %t %d %d", t.MapUser, t.Version, t.Cipher)
		for _, certificate := range t.PeerCertificates {
			fmt.Fprintf(hash, " %x", certificate.Raw)
		}
	}
	return cacheKey(hash.Sum(nil))
}

// lookup returns the unexpired result for a key, if any. The caller holds mu.
func (c *cache) lookup(key cacheKey) (result, bool) {
	k, ok := c.young[key]
	if !ok {
		k, ok = c.old[key]
	}
	return k.result, ok && c.now().Before(k.expires)
}

// complete stops sharing a call and caches its result. It does nothing if the call is no longer shared, because a
// waiter gave up or the cache was invalidated.
func (c *cache) complete(key cacheKey, shared *sharedCall, res result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[key] != shared {
		return
	}
	delete(c.calls, key)
	if c.ttl == 0 || res.err != nil || res.verdict.Outcome == auth.NotMine {
		return
	}
	now := c.now()
	until := now.Add(c.ttl)
	if id := res.verdict.Identity; id != nil && !id.Expires.IsZero() && id.Expires.Before(until) {
		until = id.Expires
	}
	if len(c.young) >= maxCachedResults/2 || now.Sub(c.rotated) >= c.ttl {
		c.old = c.young
		c.young = make(map[cacheKey]cachedResult)
		c.rotated = now
	}
	c.young[key] = cachedResult{res, until}
}

// dropIfOutdated drops a cached result that a re-authentication contradicts, so that the client cannot return with it.
func (c *cache) dropIfOutdated(key cacheKey, fresh result) {
	if fresh.err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.calls, key) // it may have begun before the change
	if cached, ok := c.lookup(key); ok && !reflect.DeepEqual(cached.verdict, fresh.verdict) {
		delete(c.young, key)
		delete(c.old, key)
	}
}

// leave is called once by each waiter of a call. It stops sharing the call, which may hang, so that an attempt that
// arrives after a waiter gave up starts a new one.
func (c *cache) leave(key cacheKey, shared *sharedCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[key] == shared {
		delete(c.calls, key)
	}
	shared.waiters--
	if shared.waiters == 0 {
		shared.cancel()
	}
}

// invalidate drops the results for the identities that selects matches. It also drops all rejections, which carry no
// identity, and stops sharing the calls in progress.
func (c *cache) invalidate(selects func(*auth.Identity) bool) {
	c.drop(func(res result) bool { return res.verdict.Identity == nil || selects(res.verdict.Identity) })
}

// drop drops the results that isStale matches, and stops sharing the calls in progress.
func (c *cache) drop(isStale func(result) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	affected := func(_ cacheKey, k cachedResult) bool { return isStale(k.result) }
	maps.DeleteFunc(c.young, affected)
	maps.DeleteFunc(c.old, affected)
	clear(c.calls)
}
