package oidc

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// fetchTimeout limits discovery and the key request together. A fetch outlives the login that started it, so that a
// provider slower than the authentication timeout still serves later logins.
const fetchTimeout = 10 * time.Second

var errSignature = errors.New("the signature matches no key of the issuer")

// keySet is the result of one fetch. It is immutable.
type keySet struct {
	keys    []jose.JSONWebKey
	fetched time.Time
}

// verify returns the payload of a token that one of the keys has signed.
func (s *keySet) verify(token *jose.JSONWebSignature) ([]byte, bool) {
	header := token.Signatures[0].Header
	for _, key := range s.keys {
		if header.KeyID != "" && header.KeyID != key.KeyID || key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}
		if payload, err := token.Verify(key.Key); err == nil {
			return payload, true
		}
	}
	return nil, false
}

// has reports whether the set has a key with an ID.
func (s *keySet) has(id string) bool {
	return slices.ContainsFunc(s.keys, func(key jose.JSONWebKey) bool { return key.KeyID == id })
}

// comparableKey is implemented by the public keys of the standard library.
type comparableKey interface{ Equal(crypto.PublicKey) bool }

// includes reports whether s still has every key of an earlier set.
func (s *keySet) includes(earlier *keySet) bool {
	for _, old := range earlier.keys {
		public, ok := old.Key.(comparableKey)
		same := func(key jose.JSONWebKey) bool { return key.KeyID == old.KeyID && public.Equal(key.Key) }
		if !ok || !slices.ContainsFunc(s.keys, same) {
			return false
		}
	}
	return true
}

// noteKey identifies a key set in auth.Notes, where it survives a reload.
type noteKey struct{ issuer, jwksURL string }

// keyCache holds an issuer's keys and limits how often they are fetched. It replaces oidc.RemoteKeySet, which fetches
// for every token that it cannot verify and trusts a withdrawn key until then.
type keyCache struct {
	provider                  *provider
	host                      host.Host
	notes                     *sync.Map
	refresh, cooldown, maxAge time.Duration

	ctx     context.Context // ends at close
	cancel  context.CancelFunc
	fetches wait.Group

	mu       sync.Mutex    // guards the fields below
	set      *keySet       // nil before the first successful fetch
	inflight chan struct{} // closed when the running fetch ends; nil if there is none
	ended    time.Time     // of the latest fetch
	failure  error         // of the latest fetch
}

func newKeyCache(p *provider, settings *option.Settings, h host.Host, notes *sync.Map) *keyCache {
	c := &keyCache{
		provider: p, host: h, notes: notes,
		refresh: refreshOption.Get(settings), cooldown: cooldownOption.Get(settings),
		maxAge: maxAgeOption.Get(settings),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if set, found := notes.Load(noteKey{p.issuer, p.jwksURL}); found {
		c.set = set.(*keySet)
	}
	return c
}

// verify returns the payload of a correctly signed token, and errSignature for any other. A different error means
// that its key cannot be fetched.
func (c *keyCache) verify(ctx context.Context, token *jose.JSONWebSignature) ([]byte, error) {
	tried, _ := c.current()
	if tried != nil {
		if payload, ok := tried.verify(token); ok {
			return payload, nil
		}
	}
	if done := c.startFetch(); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, fmt.Errorf("waiting for the keys of %s: %w", c.provider.issuer, ctx.Err())
		}
	}
	set, err := c.current()
	if err != nil {
		return nil, err
	}
	if set != tried {
		if payload, ok := set.verify(token); ok {
			return payload, nil
		}
	}
	if err := c.fetchFailure(); err != nil && !set.has(token.Signatures[0].Header.KeyID) {
		return nil, fmt.Errorf("the token may have a new key of %s: %w", c.provider.issuer, err)
	}
	return nil, errSignature
}

// fetchFailure returns the error of the latest fetch, or nil.
func (c *keyCache) fetchFailure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// current returns the keys unless they are older than key_max_age.
func (c *keyCache) current() (*keySet, error) {
	now := c.host.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.set != nil && now.Sub(c.set.fetched) < c.maxAge:
		return c.set, nil
	case c.failure != nil:
		return nil, fmt.Errorf("no current keys of %s: %w", c.provider.issuer, c.failure)
	}
	return nil, fmt.Errorf("no current keys of %s", c.provider.issuer)
}

// refreshIfDue starts a fetch if the keys are older than key_refresh, or the latest fetch failed.
func (c *keyCache) refreshIfDue() {
	now := c.host.Now()
	c.mu.Lock()
	due := c.set == nil || c.failure != nil || now.Sub(c.set.fetched).Abs() >= c.refresh
	c.mu.Unlock()
	if due {
		c.startFetch()
	}
}

// startFetch starts a fetch unless one is running, and returns a channel that closes at its end. During the cooldown
// it returns nil.
func (c *keyCache) startFetch() <-chan struct{} {
	now := c.host.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	// Abs keeps a clock that was set back from extending the cooldown.
	if c.inflight == nil && (c.ended.IsZero() || now.Sub(c.ended).Abs() >= c.cooldown) {
		c.inflight = make(chan struct{})
		c.fetches.Go(c.fetch)
	}
	return c.inflight
}

func (c *keyCache) fetch() {
	ctx, cancel := context.WithTimeout(c.ctx, fetchTimeout)
	defer cancel()
	keys, err := c.provider.fetchKeys(ctx)
	if err != nil {
		err = errors.New(shortLine(err.Error()))
	}
	set := &keySet{keys: keys, fetched: c.host.Now()}

	c.mu.Lock()
	previous := c.set
	wasFailing := c.failure != nil
	done := c.inflight
	c.ended = set.fetched
	c.failure = err
	c.inflight = nil
	if err == nil {
		c.set = set
		c.notes.Store(noteKey{c.provider.issuer, c.provider.jwksURL}, set)
	}
	c.mu.Unlock()
	defer close(done)
	if c.ctx.Err() == nil {
		outage.Note(c.notes, err, set.fetched)
	}

	log := c.host.Log().With("issuer", c.provider.issuer)
	switch {
	case c.ctx.Err() != nil:
	case err != nil:
		if !wasFailing {
			log.Warn("Cannot fetch the signing keys", "error", err)
		}
	case previous != nil && !set.includes(previous):
		log.Info("A signing key was withdrawn, checking connections again", "keys", len(keys))
		if err := c.host.Announce(host.Change{}); err != nil {
			log.Error("Cannot check connections again", "error", err)
		}
	case previous == nil || wasFailing || len(keys) != len(previous.keys):
		log.Info("Fetched the signing keys", "keys", len(keys))
	}
}

func (c *keyCache) close() {
	c.cancel()
	c.fetches.Wait()
}

// shortLine shortens an error text, which can quote a response, to one line for the log.
func shortLine(text string) string {
	return printable.Line(fmt.Sprintf("%.400s", text))
}
