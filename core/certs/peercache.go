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
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/textfile"
	"golang.org/x/crypto/ocsp"
)

// maxPeerCacheFile is the largest cache file that is read, in bytes. A larger one is discarded like a damaged one.
const maxPeerCacheFile = 256 << 20

// peerCache caches OCSP responses for peers. Type local is saved to a file periodically, and type none caches nothing.
// The file has nats-server's format, so either program can read the other's. Responses are verified on every use, so
// the file need not be trusted. It is safe for concurrent use.
type peerCache struct {
	settings config.OCSPCache
	env      Environment

	hits, misses atomic.Int64

	mu        sync.Mutex
	responses map[string]cachedResponse // by the sum of the certificate
	dirty     bool                      // not saved since the last change

	end     context.CancelFunc
	watched chan struct{} // closed when the saving goroutine has ended
}

// CacheStatistics are the statistics of the peer response cache.
type CacheStatistics struct {
	Type                   string // "local"
	Hits, Misses           int64
	Responses              int64 // the number cached; by status:
	Good, Revoked, Unknown int64
}

// cacheFile is the file's name in the cache directory.
const cacheFile = "cache.json"

const (
	cacheLocal     = "local"
	cacheDirectory = "_rc_"
	cacheInterval  = 5 * time.Minute
)

// withDefaults returns c, or the default settings if c is nil.
func withDefaults(c *config.OCSPCache) config.OCSPCache {
	if c == nil {
		return config.OCSPCache{Type: cacheLocal, LocalStore: cacheDirectory, SaveInterval: cacheInterval}
	}
	return *c
}

// newPeerCache makes a cache and loads the saved file. An unreadable file is ignored, since its responses can be
// fetched again.
func newPeerCache(settings *config.OCSPCache, env Environment) *peerCache {
	c := &peerCache{settings: withDefaults(settings), env: env, responses: make(map[string]cachedResponse)}
	if !c.local() {
		return c
	}
	raw, err := textfile.ReadRaw(c.file(), maxPeerCacheFile)
	if err == nil {
		err = json.Unmarshal(raw, &c.responses)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		env.Log.Warnf("Starting with an empty OCSP peer cache, cannot read %s: %v", c.file(), err)
	}
	if c.responses == nil {
		c.responses = make(map[string]cachedResponse)
	}
	return c
}

// serves reports whether the cache has these settings.
func (c *peerCache) serves(settings *config.OCSPCache) bool {
	return c != nil && c.settings == withDefaults(settings)
}

func (c *peerCache) local() bool { return c.settings.Type == cacheLocal }

func (c *peerCache) file() string { return filepath.Join(c.settings.LocalStore, cacheFile) }

func cacheKey(leaf *x509.Certificate) string {
	sum := sha256.Sum256(leaf.Raw)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// get returns the latest response for a certificate, even an expired one, or nil.
func (c *peerCache) get(leaf, issuer *x509.Certificate) *ocspResponse {
	c.mu.Lock()
	cached, ok := c.responses[cacheKey(leaf)]
	c.mu.Unlock()
	if !ok {
		return nil
	}
	a, err := parseResponse(cached.Response, leaf, issuer)
	if err != nil {
		return nil
	}
	return a
}

// count records a hit or a miss.
func (c *peerCache) count(hit bool) {
	if hit {
		c.hits.Add(1)
	} else {
		c.misses.Add(1)
	}
}

// put caches a response with its expiry.
func (c *peerCache) put(leaf *x509.Certificate, a *ocspResponse, until time.Time) {
	if !c.local() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.responses[cacheKey(leaf)] = cachedResponse{
		Subject:  auth.DistinguishedName(leaf.Subject),
		CachedAt: c.env.Clock.Now().UTC().Round(time.Second),
		Status:   responseStatus(a.Status),
		Until:    until,
		Response: a.raw,
	}
	c.dirty = true
}

func (c *peerCache) statistics() CacheStatistics {
	s := CacheStatistics{Type: c.settings.Type, Hits: c.hits.Load(), Misses: c.misses.Load()}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Responses = int64(len(c.responses))
	for _, a := range c.responses {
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

// start starts saving the cache periodically.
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

// save removes expired responses and writes the cache, if it has changed.
func (c *peerCache) save() {
	now := c.env.Clock.Now()
	c.mu.Lock()
	if !c.dirty {
		c.mu.Unlock()
		return
	}
	c.dirty = false
	for key, a := range c.responses {
		over := !a.Until.IsZero() && a.Until.Before(now)
		if over && !(c.settings.PreserveRevoked && a.Status == ocsp.Revoked) {
			delete(c.responses, key)
		}
	}
	contents, err := json.Marshal(c.responses)
	c.mu.Unlock()
	if err == nil {
		err = replace(c.file(), contents)
	}
	if err != nil {
		c.env.Log.Warnf("The OCSP peer cache could not be saved: %v", err)
	}
}
