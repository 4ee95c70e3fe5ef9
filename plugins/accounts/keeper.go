package accounts

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
)

// Chain is the authenticators of the configuration.
type Chain interface {
	broker.Authenticator
	auth.Accounts
}

// Logger takes the log lines of the package. Implementations are safe for concurrent
// use.
type Logger interface {
	Noticef(format string, args ...any)
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
	Debugf(format string, args ...any)
}

// Keeper manages the accounts of a broker, and is the broker's authenticator. All methods are safe for concurrent use.
type Keeper struct {
	Chain
	// Share, if set, adds what every account has beyond its document. Set it before the first account is loaded.
	Share func(*account.Definition)
	// Defined, if set, is called when an account has been defined, changed or removed. Calls may overlap and repeat.
	// For the account of a template, only Name, Limits and Streams are set. Set it before the first account is loaded.
	Defined func(*auth.Account)
	// InUse, if set, keeps an account from being forgotten. Set it before the first account is loaded.
	InUse  func(name string) bool
	set    *account.Set
	log    Logger
	wheel  *clock.Wheel
	now    func() time.Time
	broker atomic.Pointer[broker.Broker] // nil until there is one
	peers  atomic.Pointer[peers]         // likewise
	served *claims                       // nil before Serve; only Serve uses it
	ctx    context.Context
	cancel context.CancelFunc

	mu     sync.Mutex // guards all below, and orders the definitions of accounts
	known  map[string]*entry
	live   instances
	sweeps sweeps
	due    announced
	later  postponed
}

// entry is the latest definition of an account.
type entry struct {
	account  *auth.Account
	mappings []*mapping.Mapping
	updated  time.Time
	reported bool         // Defined has returned for it
	idle     bool         // the last sweep found it unused, and nobody has loaded it since
	timer    *clock.Timer // for the next expiry; nil if there has never been one
	// incomplete is the time of the last failed lookup of an exporter; zero if none is missing.
	incomplete time.Time
}

// NewKeeper makes the keeper of a set of accounts. Close ends it.
func NewKeeper(chain Chain, set *account.Set, log Logger) *Keeper {
	return NewKeeperWithClock(chain, set, log, clock.System())
}

// NewKeeperWithClock is NewKeeper with the clock that decides when accounts and activations expire.
func NewKeeperWithClock(chain Chain, set *account.Set, log Logger, c clock.Clock) *Keeper {
	k := &Keeper{Chain: chain, set: set, log: log, wheel: clock.NewWheel(c), now: c.Now, known: make(map[string]*entry)}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k
}

// Watch makes the keeper apply changes to the connections of a broker.
func (k *Keeper) Watch(b *broker.Broker) { k.broker.Store(b) }

// Close stops the timers and the exchange with other servers.
func (k *Keeper) Close() {
	k.cancel()
	k.wheel.Close()
	if p := k.peers.Load(); p != nil {
		p.close()
	}
}

// Authenticate calls the chain, and loads the account of an accepted user.
func (k *Keeper) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	k.awaitConfirmation(ctx)
	verdict, err := k.Chain.Authenticate(ctx, attempt)
	if missing := verdict.Missing; err == nil && missing != "" {
		if !k.fetch(ctx, missing) {
			return verdict, nil
		}
		verdict, err = k.Chain.Authenticate(ctx, attempt)
	}
	if err != nil || verdict.Outcome != auth.Accept {
		return verdict, err
	}
	name := verdict.Identity.Account
	err = k.Admit(ctx, name)
	keepsDefinition := attempt.Before != nil && outage.Is(err) && k.describes(name)
	if err != nil && !keepsDefinition {
		return auth.Verdict{Outcome: auth.Reject}, err
	}
	return verdict, nil
}

// Load defines an account from its template or its current document, unless it is configured. If no authenticator
// resolves accounts, an unknown name is no error.
func (k *Keeper) Load(ctx context.Context, name string) error { return k.load(ctx, name, forServer) }

// Admit is Load for a login, to which the MaxAccounts of a template applies.
func (k *Keeper) Admit(ctx context.Context, name string) error { return k.load(ctx, name, forLogin) }

func (k *Keeper) load(ctx context.Context, name string, why purpose) error {
	if k.set.IsConfigured(name) {
		return nil
	}
	matched, err := k.instantiate(name, why)
	if !matched {
		err = k.loadResolved(ctx, name)
	}
	if err != nil {
		return fmt.Errorf("account %q: %w", name, err)
	}
	return nil
}

func (k *Keeper) loadResolved(ctx context.Context, name string) error {
	a, err := k.resolve(ctx, name)
	if errors.Is(err, auth.ErrUnknownAccount) && k.fetchForCache(ctx, name) {
		a, err = k.resolve(ctx, name)
	}
	if err != nil {
		_, exists := k.set.Lookup(name)
		needsNoDocument := exists || errors.Is(err, errors.ErrUnsupported)
		if needsNoDocument && !k.describes(name) {
			return nil
		}
		return err
	}
	k.touch(name)
	if k.upToDate(a) {
		return nil
	}
	return k.adopt(ctx, a)
}

// resolve calls the resolver, and marks a failure that says nothing about the account as an outage.
func (k *Keeper) resolve(ctx context.Context, name string) (*auth.Account, error) {
	a, err := k.Resolve(ctx, name)
	switch {
	case err == nil && (a == nil || a.Name != name):
		return nil, &auth.DocumentError{Account: name, Err: errors.New("the resolver has not returned this account")}
	case err == nil, isGone(err), errors.As(err, new(*auth.DocumentError)):
		return a, err
	}
	return nil, outage.Mark(err)
}

// isGone reports whether an error of Resolve says that there is no such account.
func isGone(err error) bool {
	return errors.Is(err, auth.ErrUnknownAccount) || errors.Is(err, auth.ErrAccountExpired) ||
		errors.Is(err, errors.ErrUnsupported)
}

// describes reports whether a document has described the account before.
func (k *Keeper) describes(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known[name] != nil
}

// needs reports whether a change of an account's document must be applied without a login: the account is loaded, it
// has streams, or a loaded account imports from it.
func (k *Keeper) needs(name string) bool {
	return k.describes(name) || k.isMissingExporter(name) || k.InUse != nil && k.InUse(name)
}

func (k *Keeper) isMissingExporter(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	importsFromIt := func(m auth.Import) bool { return m.Account == name }
	for _, e := range k.known {
		if !e.incomplete.IsZero() && slices.ContainsFunc(e.account.Imports, importsFromIt) {
			return true
		}
	}
	return false
}

// retry is the minimum time between lookups of a missing exporter or system account.
const retry = time.Second

// upToDate reports whether a is the account's current definition, and no lookup of a missing exporter is due.
func (k *Keeper) upToDate(a *auth.Account) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.known[a.Name]
	if e == nil || !e.reported || !same(e.account, a) {
		return false
	}
	return e.incomplete.IsZero() || k.now().Sub(e.incomplete) < retry
}

// adopt defines an account from a, or from a newer description, along with the exporters that are not loaded yet.
func (k *Keeper) adopt(ctx context.Context, a *auth.Account) error {
	for {
		batch := k.gather(ctx, a)
		if err := k.define(batch); err != nil {
			return err
		}
		latest, err := k.resolve(ctx, a.Name)
		if err != nil || same(a, latest) {
			return nil
		}
		a = latest
	}
}

// same reports whether two descriptions are equal. An authenticator may return the same pointer, or a new value each
// time.
func same(a, b *auth.Account) bool { return a == b || reflect.DeepEqual(a, b) }

// gather returns the account and its direct and indirect exporters. It leaves out those that cannot be resolved.
func (k *Keeper) gather(ctx context.Context, first *auth.Account) []*auth.Account {
	batch, seen := []*auth.Account{first}, map[string]bool{first.Name: true}
	for i := 0; i < len(batch); i++ {
		for _, m := range batch[i].Imports {
			if seen[m.Account] {
				continue
			}
			seen[m.Account] = true
			a, err := k.exporter(ctx, m.Account)
			if outage.Is(err) {
				k.postpone(m.Account)
			}
			if err != nil {
				k.log.Debugf("Account [%s] imports from account [%s]: %v", batch[i].Name, m.Account, err)
			} else if a != nil {
				batch = append(batch, a)
			}
		}
	}
	return batch
}

// exporter returns the description of an account that another imports from, or nil if it needs none.
func (k *Keeper) exporter(ctx context.Context, name string) (*auth.Account, error) {
	k.touch(name)
	if k.set.IsConfigured(name) || k.describes(name) {
		return nil, nil
	}
	matched, err := k.instantiate(name, forServer)
	if matched {
		return nil, err
	}
	a, err := k.resolve(ctx, name)
	if errors.Is(err, auth.ErrUnknownAccount) && k.fetch(ctx, name) {
		return k.resolve(ctx, name)
	}
	return a, err
}

// define applies descriptions, and calls Defined for each.
func (k *Keeper) define(batch []*auth.Account) error {
	if err := k.enter(batch); err != nil {
		return err
	}
	if k.Defined != nil {
		for _, a := range batch {
			k.Defined(a)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, a := range batch {
		if e := k.known[a.Name]; e != nil {
			e.reported = true
		}
	}
	return nil
}

// Known returns the descriptions in effect.
func (k *Keeper) Known() []*auth.Account {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make([]*auth.Account, 0, len(k.known))
	for _, e := range k.known {
		all = append(all, e.account)
	}
	return all
}

// enter updates the entries and the broker's accounts from descriptions.
func (k *Keeper) enter(batch []*auth.Account) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.now()
	// A reload may have claimed a name since it was resolved, and another login may have applied the same description.
	batch = slices.DeleteFunc(slices.Clone(batch), func(a *auth.Account) bool {
		e := k.known[a.Name]
		isBeingReported := e != nil && !e.reported && same(e.account, a)
		return isBeingReported || k.set.IsConfigured(a.Name) || k.live.templateOf(a.Name) != nil
	})
	definitions := make([]account.Definition, len(batch))
	for i, a := range batch {
		e := k.known[a.Name]
		if e == nil {
			e = new(entry)
			k.known[a.Name] = e
		}
		var err error
		definitions[i], err = define(a, now, e.mappings)
		if err != nil {
			k.log.Errorf("Account [%s]: %v", a.Name, err)
		}
		e.account = a
		e.mappings = definitions[i].Mappings
		e.updated = now
	}
	for _, a := range batch {
		k.completeLocked(k.known[a.Name], now)
		k.setWithdrawnLocked(a.Name, false)
	}
	k.scheduleSweepLocked()
	err := k.applyDescribedLocked(definitions)
	if err != nil {
		k.dropUndefinedLocked(batch)
	}
	return err
}

// dropUndefinedLocked removes the entries of new accounts that the set has refused.
func (k *Keeper) dropUndefinedLocked(batch []*auth.Account) {
	for _, a := range batch {
		if _, defined := k.set.Lookup(a.Name); !defined {
			k.stopLocked(k.known[a.Name])
			delete(k.known, a.Name)
		}
	}
}

// completeLocked records whether an exporter is missing, and schedules the account's next expiry.
func (k *Keeper) completeLocked(e *entry, now time.Time) {
	e.incomplete = time.Time{}
	for _, m := range e.account.Imports {
		if _, defined := k.set.Lookup(m.Account); !defined && k.known[m.Account] == nil {
			e.incomplete = now
		}
	}
	k.stopLocked(e)
	if next := nextChange(e.account, now); !next.IsZero() {
		name := e.account.Name
		if e.timer == nil {
			e.timer = new(clock.Timer)
		}
		k.wheel.Arm(e.timer, next.Sub(now), func(time.Time) { go k.onExpiry(name) })
	}
}

// stopLocked cancels an account's expiry timer.
func (k *Keeper) stopLocked(e *entry) {
	if e.timer != nil {
		k.wheel.Stop(e.timer)
	}
}

// applyDescribedLocked is applyLocked for definitions that lack what every account has.
func (k *Keeper) applyDescribedLocked(definitions []account.Definition) error {
	if k.Share != nil {
		for i := range definitions {
			k.Share(&definitions[i])
		}
	}
	return k.applyLocked(definitions)
}

func (k *Keeper) applyLocked(definitions []account.Definition) error {
	affected, refused, err := k.set.Define(definitions...)
	for _, r := range refused {
		k.log.Debugf("%v", r)
	}
	if b := k.broker.Load(); b != nil && err == nil {
		b.Redefine(affected)
	}
	return err
}

// onExpiry handles an account's timer. If the account has expired, its connections are re-checked. Otherwise an
// activation has, and its imports are resolved again.
func (k *Keeper) onExpiry(name string) {
	k.mu.Lock()
	e := k.known[name]
	if e == nil || k.ctx.Err() != nil {
		k.mu.Unlock()
		return
	}
	a, hasExpired := e.account, expired(e.account.Expires, k.now())
	k.mu.Unlock()
	if hasExpired {
		k.recheck(name)
		return
	}
	if err := k.define([]*auth.Account{a}); err != nil {
		k.log.Errorf("Account [%s]: %v", name, err)
	}
}

// Recheck makes the broker, if there is one, authenticate the selected connections again.
func (k *Keeper) Recheck(selects func(*auth.Identity) bool) {
	if b := k.broker.Load(); b != nil {
		b.Recheck(selects)
	}
}

// recheck re-checks the users of an account.
func (k *Keeper) recheck(name string) {
	k.Recheck(func(id *auth.Identity) bool { return id.Account == name })
}
