package jwt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators for users with JWTs.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:    "jwt",
		Summary: "operator mode: users and accounts defined by JWTs",
		Reads: []auth.AttemptField{
			auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsNKey, auth.ReadsSignature, auth.ReadsJWT,
			auth.ReadsTLS, auth.ReadsRemote,
		},
		Options:      table,
		Capabilities: auth.Reevaluates | auth.Rereads | auth.NeedsNonce | auth.ResolvesAccounts | auth.KeepsDocuments,
	}
}

// Open reads the operators and opens the store of account JWTs.
func (Driver) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	var operators []*Operator
	for _, source := range operatorOption.Get(settings) {
		o, err := ReadOperator(source)
		if err != nil {
			return nil, err
		}
		operators = append(operators, o)
	}
	keys := trustedOption.Get(settings)
	if len(operators) == 0 && len(keys) == 0 {
		return nil, errors.New("neither an operator nor a trusted key is configured")
	}
	a := &authenticator{
		host: h, trust: newTrust(operators, keys), system: systemOption.Get(settings),
		pinned: pinnedOption.Get(settings), sentinel: sentinelOption.Get(settings),
		timeout: defaultTimeout, flights: make(map[string]*flight), lastGood: auth.Notes(ctx),
	}
	if a.system == "" && len(operators) == 1 {
		a.system = operators[0].SystemAccount
	}
	if len(a.pinned) > 0 && a.system != "" {
		a.pinned = append(slices.Clip(a.pinned), a.system)
	}
	if r := resolverOption.Get(settings); r != nil {
		a.timeout = timeoutOption.Get(r)
	}
	a.trust.algorithms = algorithmsOption.Get(settings)
	for _, o := range operators {
		if err := a.trust.algorithms.Check(o.JWT); err != nil {
			return nil, fmt.Errorf("operator %s: %w", o.Key, err)
		}
	}
	var err error
	a.store, err = openStore(ctx, settings, h, a.trust)
	return a, err
}

// authenticator is an open instance of the driver.
type authenticator struct {
	auth.NoTick
	host     host.Host
	trust    *trust
	store    store
	system   string // key of the system account
	pinned   []string
	sentinel string
	timeout  time.Duration // of a lookup

	mu      sync.Mutex // guards flights
	flights map[string]*flight
	records sync.Map // string to *record: the accounts in use
	// lastGood maps account keys to their last verified or preloaded JWT. It survives reloads.
	lastGood  *sync.Map
	firstLoad sync.Once
}

// flight is a lookup in progress, shared by all its callers.
type flight struct {
	done   chan struct{}
	record *record
	err    error
}

// refetchInterval is the minimum time between two fetches of a JWT.
const refetchInterval = time.Second

// forUser returns the record of a user's account. An expired JWT is fetched again, unless a live connection is being
// re-checked. So is the system account's, until an account server has supplied it.
func (a *authenticator) forUser(ctx context.Context, key string, recheck bool) (*record, error) {
	r, now := a.known(key), a.host.Now()
	switch {
	case r == nil:
		return a.fetch(ctx, key)
	case r.provisional && !a.store.shared() && now.Sub(r.read) >= refetchInterval:
		if fetched, err := a.fetch(ctx, key); err == nil {
			return fetched, nil
		}
		return r, nil
	case !r.expired(now):
		return r, nil
	case recheck || now.Sub(r.read) < refetchInterval:
		return nil, auth.ErrAccountExpired
	}
	return a.fetch(ctx, key)
}

// known returns the record of an account in use, or nil.
func (a *authenticator) known(key string) *record {
	if r, ok := a.records.Load(key); ok {
		return r.(*record)
	}
	return nil
}

// awaitKnown is like known, but first waits for a running lookup, which could otherwise replace a newer JWT with the
// one that it has read.
func (a *authenticator) awaitKnown(key string) *record {
	a.mu.Lock()
	f := a.flights[key]
	a.mu.Unlock()
	if f != nil {
		<-f.done
	}
	return a.known(key)
}

// fetch loads an account JWT from the store. Concurrent callers share one lookup.
func (a *authenticator) fetch(ctx context.Context, key string) (*record, error) {
	if !nkeys.IsValidAccountID(key) {
		return nil, fmt.Errorf("%w: will only fetch valid account keys", auth.ErrUnknownAccount)
	}
	a.mu.Lock()
	f := a.flights[key]
	if f == nil {
		f = &flight{done: make(chan struct{})}
		a.flights[key] = f
		go a.runFlight(f, key)
	}
	a.mu.Unlock()
	select {
	case <-f.done:
		return f.record, f.err
	case <-ctx.Done():
		return nil, fmt.Errorf("fetching jwt timed out: %w", context.Cause(ctx))
	}
}

// slowFetch is the duration above which a lookup is logged.
const slowFetch = time.Second

func (a *authenticator) runFlight(f *flight, key string) {
	ctx, cancel := context.WithTimeout(context.Background(), a.timeout)
	defer cancel()
	began := time.Now()
	f.record, f.err = a.load(ctx, key)
	if took := time.Since(began); took > slowFetch {
		a.host.Log().Warn(fmt.Sprintf("Account [%s] fetch took %v", key, took))
	}
	if f.record != nil {
		a.install(key, f.record)
	}
	a.mu.Lock()
	delete(a.flights, key)
	a.mu.Unlock()
	close(f.done)
}

// load returns the record of a stored JWT. The system account gets a provisional record if its JWT can still arrive.
func (a *authenticator) load(ctx context.Context, key string) (*record, error) {
	a.firstLoad.Do(a.rememberPreloaded)
	text, err := a.store.load(ctx, key)
	if last, ok := a.fallback(key, text, err); ok {
		text, err = last, nil
	}
	if err == nil {
		text = a.newest(key, text)
		r, err := a.verify(text, key)
		if errors.Is(err, auth.ErrAccountExpired) && !a.store.shared() {
			a.lastGood.Store(key, text) // neither an outage nor a reload may bring back the one before it
		}
		return r, err
	}
	if key == a.system && len(a.trust.operators) == 1 && a.store.awaitsSystem() {
		revoked, err := expiredRevocations(a.store, key)
		if err != nil {
			return nil, err
		}
		return a.trust.provisional(key, revoked, a.host.Now()), nil
	}
	return nil, err
}

// rememberPreloaded notes the JWTs of a memory store, so that a reload cannot roll back an unused account. Open cannot
// do that, since its reload may still fail.
func (a *authenticator) rememberPreloaded() {
	preloaded, _ := a.store.(memory)
	for key, text := range preloaded {
		last, _ := a.lastGood.LoadOrStore(key, text)
		if last != text && a.validOrExpired(key, text) {
			a.lastGood.CompareAndSwap(key, last, a.newest(key, text))
		}
	}
}

// validOrExpired reports whether a JWT is fit to rule out older ones.
func (a *authenticator) validOrExpired(key, text string) bool {
	_, err := a.verify(text, key)
	return err == nil || errors.Is(err, auth.ErrAccountExpired)
}

// newest returns the JWT that the store has supplied, or the last good one if that is newer.
func (a *authenticator) newest(key, supplied string) string {
	last := a.lastTrusted(key)
	if last == nil || last.text == supplied {
		return supplied
	}
	next, err := a.trust.readDocument(supplied)
	if err != nil || next.key != key || !issuetime.Outdated(next.issued, last.issued, a.host.Now()) {
		return supplied
	}
	if !a.validOrExpired(key, last.text) {
		return supplied
	}
	a.host.Log().Warn(fmt.Sprintf("Account [%s] keeps its last JWT: %v", key, olderError(next.issued, last.issued)))
	return last.text
}

// lastTrusted returns the last good JWT of an account, or nil if there is none or its signer is no longer trusted.
func (a *authenticator) lastTrusted(key string) *document {
	text, found := a.lastGood.Load(key)
	if !found {
		return nil
	}
	last, err := a.trust.readDocument(text.(string))
	if err != nil || a.trust.checkSigner(last) != nil {
		return nil
	}
	return last
}

// fallback returns the last good JWT of an account if a lookup failed or returned no valid JWT. The answer "unknown
// account" discards that JWT, unless a cache has only evicted it.
func (a *authenticator) fallback(key, text string, err error) (string, bool) {
	last, ok := a.lastGood.Load(key)
	if !ok {
		return "", false
	}
	if err == nil {
		_, err = a.trust.decode(text)
	}
	if errors.Is(err, auth.ErrUnknownAccount) && wasEvicted(a.store, a.lastTrusted(key)) {
		return last.(string), true
	}
	if errors.Is(err, auth.ErrUnknownAccount) || a.store.shared() {
		a.lastGood.Delete(key)
		return "", false
	}
	if err == nil {
		return "", false
	}
	a.host.Log().Warn(fmt.Sprintf("Account [%s] keeps its last JWT: %v", key, err))
	return last.(string), true
}

// install puts a record into effect.
func (a *authenticator) install(key string, r *record) {
	a.records.Store(key, r)
	if r.text != "" {
		a.lastGood.Store(key, r.text)
	}
}

// verify checks an account JWT and returns its record.
func (a *authenticator) verify(text, key string) (*record, error) {
	r, err := a.trust.verify(text, key, a.host.Now())
	if err == nil && (!a.store.shared() || asCache(a.store) != nil) {
		r.text = text
	}
	return r, err
}

// Close releases the store.
func (a *authenticator) Close(context.Context) error { return a.store.close() }
