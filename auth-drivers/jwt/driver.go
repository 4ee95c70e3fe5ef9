package jwt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators for users with JWTs.
type Driver struct{}

// Describe tells what the driver is.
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
	var err error
	a.store, err = openStore(ctx, settings, h)
	return a, err
}

// authenticator is one open driver.
type authenticator struct {
	auth.NoTick
	host     host.Host
	trust    *trust
	store    store
	system   string // account
	pinned   []string
	sentinel string
	timeout  time.Duration // of a look-up

	mu      sync.Mutex // guards flights
	flights map[string]*flight
	records sync.Map // string to *record: the accounts in use
	// lastGood outlasts reloads. String to string: the texts of records.
	lastGood *sync.Map
}

// flight is a look-up that is under way.
type flight struct {
	landed chan struct{}
	record *record
	err    error
}

// again is how soon a JWT that was fetched is fetched again.
const again = time.Second

// forUser returns the record of an account that a user wants to be in. Without live
// connections that are judged again, a JWT whose time is over is fetched anew. So is
// that of the system account, as long as an account server has not given it.
func (a *authenticator) forUser(ctx context.Context, key string, judgedAgain bool) (*record, error) {
	r, now := a.known(key), a.host.Now()
	switch {
	case r == nil:
		return a.fetch(ctx, key)
	case r.provisional && !a.store.shared() && now.Sub(r.read) >= again:
		if fetched, err := a.fetch(ctx, key); err == nil {
			return fetched, nil
		}
		return r, nil
	case !r.ended(now):
		return r, nil
	case judgedAgain || now.Sub(r.read) < again:
		return nil, auth.ErrAccountExpired
	}
	return a.fetch(ctx, key)
}

// known returns the record of an account in use, nil for none.
func (a *authenticator) known(key string) *record {
	if r, ok := a.records.Load(key); ok {
		return r.(*record)
	}
	return nil
}

// settled is known once a look-up that is under way has ended, which would else put
// the JWT that it has read in the place of a later one.
func (a *authenticator) settled(key string) *record {
	a.mu.Lock()
	f := a.flights[key]
	a.mu.Unlock()
	if f != nil {
		<-f.landed
	}
	return a.known(key)
}

// fetch has the store find an account JWT, once for all who ask at the same time.
func (a *authenticator) fetch(ctx context.Context, key string) (*record, error) {
	if !nkeys.IsValidPublicAccountKey(key) {
		return nil, fmt.Errorf("%w: will only fetch valid account keys", auth.ErrUnknownAccount)
	}
	a.mu.Lock()
	f := a.flights[key]
	if f == nil {
		f = &flight{landed: make(chan struct{})}
		a.flights[key] = f
		go a.fly(f, key)
	}
	a.mu.Unlock()
	select {
	case <-f.landed:
		return f.record, f.err
	case <-ctx.Done():
		return nil, fmt.Errorf("fetching jwt timed out: %w", context.Cause(ctx))
	}
}

// slow is how long a look-up may take without a word about it.
const slow = time.Second

func (a *authenticator) fly(f *flight, key string) {
	ctx, cancel := context.WithTimeout(context.Background(), a.timeout)
	defer cancel()
	began := time.Now()
	f.record, f.err = a.load(ctx, key)
	if took := time.Since(began); took > slow {
		a.host.Log().Warn(fmt.Sprintf("Account [%s] fetch took %v", key, took))
	}
	if f.record != nil {
		a.enter(key, f.record)
	}
	a.mu.Lock()
	delete(a.flights, key)
	a.mu.Unlock()
	close(f.landed)
}

// load makes a record of what the store has. The system account is let in without a
// JWT where one can still be pushed.
func (a *authenticator) load(ctx context.Context, key string) (*record, error) {
	text, err := a.store.load(ctx, key)
	if last, ok := a.standIn(key, text, err); ok {
		text, err = last, nil
	}
	if err == nil {
		return a.verify(text, key)
	}
	if key == a.system && len(a.trust.operators) == 1 && a.store.awaitsSystem() {
		return provisional(key, a.host.Now()), nil
	}
	return nil, err
}

// standIn returns the last good JWT of an account if a look-up failed or brought no JWT. When
// the store has answered, if only that it has none, that JWT is forgotten.
func (a *authenticator) standIn(key, text string, err error) (string, bool) {
	last, ok := a.lastGood.Load(key)
	if !ok {
		return "", false
	}
	if err == nil {
		_, err = decode(text)
	}
	if err == nil || errors.Is(err, auth.ErrUnknownAccount) || a.store.shared() {
		a.lastGood.Delete(key)
		return "", false
	}
	a.host.Log().Warn(fmt.Sprintf("Account [%s] keeps its last JWT: %v", key, err))
	return last.(string), true
}

// enter puts a record into force.
func (a *authenticator) enter(key string, r *record) {
	a.records.Store(key, r)
	if r.text != "" {
		a.lastGood.Store(key, r.text)
	}
}

// verify makes a record of an account JWT.
func (a *authenticator) verify(text, key string) (*record, error) {
	r, err := a.trust.verify(text, key, a.host.Now())
	if err == nil && !a.store.shared() {
		r.text = text
	}
	return r, err
}

// Close releases the store.
func (a *authenticator) Close(context.Context) error { return a.store.close() }
