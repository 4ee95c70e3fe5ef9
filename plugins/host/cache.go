package host

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// mostKept is how many answers of one driver are kept.
const mostKept = 1 << 14

// cache knows what one open driver was asked. Attempts that its cache key calls equal share a call while that
// lasts, and its answer afterwards when the configuration says how long. It is safe for concurrent use.
type cache struct {
	description *auth.Description
	keep        time.Duration
	now         func() time.Time
	secret      []byte // without it nobody can try passwords on a cacheKey

	mu    sync.Mutex // guards all below
	calls map[cacheKey]*sharedCall
	// Answers move from young to old when young is full, or as old as answers get. What was in old is gone then.
	young, old map[cacheKey]keptAnswer
	moved      time.Time
}

// cacheKey is the keyed hash of what decides an answer.
type cacheKey [sha256.Size]byte

type keptAnswer struct {
	verdict auth.Verdict // accepts or rejects
	until   time.Time
}

// sharedCall is a call that ends when nobody waits for it any more.
type sharedCall struct {
	*call
	cancel  context.CancelFunc
	waiting int
}

func newCache(d *auth.Description, keep time.Duration, now func() time.Time) *cache {
	c := &cache{description: d, keep: keep, now: now, secret: make([]byte, sha256.Size), calls: make(map[cacheKey]*sharedCall)}
	_, _ = rand.Read(c.secret) // never fails
	return c
}

// ask returns the answer to an attempt: one that is kept, or that of a call, which is made unless an equal one is
// under way. Whoever is judged again has a call of its own, and so has everybody when the driver has no cache key.
func (c *cache) ask(ctx context.Context, attempt *auth.Attempt, again bool, ask func(context.Context, *auth.Attempt, func(answer)) *call) answer {
	if again || len(c.description.CacheKey) == 0 {
		return ask(ctx, attempt, func(answer) {}).wait(ctx)
	}
	key := c.key(attempt)
	c.mu.Lock()
	if verdict, ok := c.kept(key); ok {
		c.mu.Unlock()
		return answer{verdict: verdict}
	}
	shared := c.calls[key]
	if shared == nil {
		shared = new(sharedCall)
		var lasting context.Context
		lasting, shared.cancel = context.WithCancel(context.WithoutCancel(ctx))
		shared.call = ask(lasting, attempt, func(given answer) { c.settle(key, shared, given) })
		c.calls[key] = shared
	}
	shared.waiting++
	c.mu.Unlock()

	leave := func() { c.leave(key, shared) }
	stays := context.AfterFunc(ctx, leave)
	given := shared.wait(ctx)
	if stays() {
		leave()
	}
	return given
}

// key is that of an attempt. The text that is hashed has everything in quotes, so that no two attempts have the same.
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

// kept returns the answer that is kept for a key, if any. The caller holds mu.
func (c *cache) kept(key cacheKey) (auth.Verdict, bool) {
	k, ok := c.young[key]
	if !ok {
		k, ok = c.old[key]
	}
	return k.verdict, ok && c.now().Before(k.until)
}

// settle ends the sharing of a call, and keeps its answer. It does not when the call has left the cache: somebody
// gave up waiting, or what the driver was about to answer is no longer so.
func (c *cache) settle(key cacheKey, shared *sharedCall, given answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[key] != shared {
		return
	}
	delete(c.calls, key)
	if c.keep == 0 || given.err != nil || given.verdict.Outcome == auth.NotMine {
		return
	}
	now := c.now()
	until := now.Add(c.keep)
	if id := given.verdict.Identity; id != nil && !id.Expires.IsZero() && id.Expires.Before(until) {
		until = id.Expires
	}
	if len(c.young) >= mostKept/2 || now.Sub(c.moved) >= c.keep {
		c.old = c.young
		c.young = make(map[cacheKey]keptAnswer)
		c.moved = now
	}
	c.young[key] = keptAnswer{given.verdict, until}
}

// leave is called once by everybody who has waited for a call. Who comes after somebody who gave up makes a new one:
// this one may never end.
func (c *cache) leave(key cacheKey, shared *sharedCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[key] == shared {
		delete(c.calls, key)
	}
	shared.waiting--
	if shared.waiting == 0 {
		shared.cancel()
	}
}

// forget drops the answers about identities that selects is true for. Those that let nobody in go as well, because
// nobody can tell whom they are about, and calls under way are not shared any more.
func (c *cache) forget(selects func(*auth.Identity) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	affected := func(_ cacheKey, k keptAnswer) bool { return k.verdict.Identity == nil || selects(k.verdict.Identity) }
	maps.DeleteFunc(c.young, affected)
	maps.DeleteFunc(c.old, affected)
	clear(c.calls)
}
