package certs

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/textfile"
	"golang.org/x/crypto/ocsp"
)

// maxPeerCacheFile is the largest cache file that is read, in bytes. A larger one is discarded like a damaged one.
const maxPeerCacheFile = 256 << 20

// peerCache remembers what authorities said about peers. Of type local it is saved
// to a file now and then, of type none it remembers nothing. The file is that of
// nats-server, so either program goes on with what the other knew. Answers are checked
// again whenever they are used, so that the file need not be trusted. Safe for
// concurrent use.
type peerCache struct {
	settings config.OCSPCache
	env      Environment

	hits, misses atomic.Int64

	mu      sync.Mutex
	answers map[string]cachedAnswer // by the sum of the certificate
	dirty   bool                    // not saved since the last change

	end     context.CancelFunc
	watched chan struct{} // closed when the saving goroutine has ended
}

// CacheStatistics are the figures of the cache of answers about peers.
type CacheStatistics struct {
	Type                   string // "local"
	Hits, Misses           int64
	Responses              int64 // held now, of these:
	Good, Revoked, Unknown int64
}

// cacheFile in the directory of the cache.
const cacheFile = "cache.json"

const (
	cacheLocal     = "local"
	cacheDirectory = "_rc_"
	cacheInterval  = 5 * time.Minute
)

// completed fills in what an operator has left out: nil is the cache that is used
// when nothing is said about it.
func completed(c *config.OCSPCache) config.OCSPCache {
	if c == nil {
		return config.OCSPCache{Type: cacheLocal, LocalStore: cacheDirectory, SaveInterval: cacheInterval}
	}
	return *c
}

// newPeerCache makes a cache and reads what was saved. What cannot be read is
// forgotten: it can be asked for again.
func newPeerCache(settings *config.OCSPCache, env Environment) *peerCache {
	c := &peerCache{settings: completed(settings), env: env, answers: make(map[string]cachedAnswer)}
	if !c.local() {
		return c
	}
	raw, err := textfile.ReadRaw(c.file(), maxPeerCacheFile)
	if err == nil {
		err = json.Unmarshal(raw, &c.answers)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		env.Log.Warnf("Starting with an empty OCSP peer cache, cannot read %s: %v", c.file(), err)
	}
	if c.answers == nil {
		c.answers = make(map[string]cachedAnswer)
	}
	return c
}

// serves reports whether the cache is what these settings ask for.
func (c *peerCache) serves(settings *config.OCSPCache) bool {
	return c != nil && c.settings == completed(settings)
}

func (c *peerCache) local() bool { return c.settings.Type == cacheLocal }

func (c *peerCache) file() string { return filepath.Join(c.settings.LocalStore, cacheFile) }

func cacheKey(leaf *x509.Certificate) string {
	sum := sha256.Sum256(leaf.Raw)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// get returns the last answer about a certificate, whether it still holds or not,
// or nil.
func (c *peerCache) get(leaf, issuer *x509.Certificate) *answer {
	c.mu.Lock()
	cached, ok := c.answers[cacheKey(leaf)]
	c.mu.Unlock()
	if !ok {
		return nil
	}
	a, err := readAnswer(cached.Response, leaf, issuer)
	if err != nil {
		return nil
	}
	return a
}

// count counts a question that the cache could answer, or could not.
func (c *peerCache) count(hit bool) {
	if hit {
		c.hits.Add(1)
	} else {
		c.misses.Add(1)
	}
}

// put remembers an answer that holds until a time.
func (c *peerCache) put(leaf *x509.Certificate, a *answer, until time.Time) {
	if !c.local() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answers[cacheKey(leaf)] = cachedAnswer{
		Subject: leaf.Subject.String(), CachedAt: c.env.Clock.Now().UTC().Round(time.Second), Status: answerStatus(a.Status), Until: until, Response: a.raw,
	}
	c.dirty = true
}

func (c *peerCache) statistics() CacheStatistics {
	s := CacheStatistics{Type: c.settings.Type, Hits: c.hits.Load(), Misses: c.misses.Load()}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Responses = int64(len(c.answers))
	for _, a := range c.answers {
		switch a.Status {
		case ocsp.Good:
			s.Good++
		case ocsp.Revoked:
			s.Revoked++
		default:
			s.Unknown++
		}
	}
	return s
}

// start begins to save the cache now and then.
func (c *peerCache) start() {
	ctx, cancel := context.WithCancel(context.Background())
	c.end, c.watched = cancel, make(chan struct{})
	if !c.local() {
		close(c.watched)
		return
	}
	c.env.Log.Noticef("OCSP peer cache online, type [%s]", c.settings.Type)
	go c.watch(ctx)
}

// stop saves the cache for the last time.
func (c *peerCache) stop() {
	c.end()
	<-c.watched
}

func (c *peerCache) watch(ctx context.Context) {
	defer close(c.watched)
	for {
		fired, release := c.env.Clock.After(c.settings.SaveInterval)
		select {
		case <-ctx.Done():
			release()
			c.save()
			return
		case <-fired:
			c.save()
		}
	}
}

// save writes what has changed since it was called last, and forgets what no
// longer holds.
func (c *peerCache) save() {
	now := c.env.Clock.Now()
	c.mu.Lock()
	if !c.dirty {
		c.mu.Unlock()
		return
	}
	c.dirty = false
	for key, a := range c.answers {
		over := !a.Until.IsZero() && a.Until.Before(now)
		if over && !(c.settings.PreserveRevoked && a.Status == ocsp.Revoked) {
			delete(c.answers, key)
		}
	}
	contents, err := json.Marshal(c.answers)
	c.mu.Unlock()
	if err == nil {
		err = replace(c.file(), contents)
	}
	if err != nil {
		c.env.Log.Warnf("The OCSP peer cache could not be saved: %v", err)
	}
}
