package accounts

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/subject/mapping"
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

// Keeper keeps the accounts of a broker. It is the broker's authenticator. All methods
// are safe for concurrent use.
type Keeper struct {
	Chain
	// Share adds what accounts have without their documents saying so. It may be set
	// before the first account is loaded.
	Share func(*account.Definition)
	// Defined, if set, is called when an account has become what its document says, or has lost it. It may
	// be set before the first account is loaded.
	Defined func(*auth.Account)
	set     *account.Set
	log     Logger
	wheel   *clock.Wheel
	now     func() time.Time
	broker  atomic.Pointer[broker.Broker] // nil until there is one
	peers   atomic.Pointer[peers]         // likewise
	ctx     context.Context
	cancel  context.CancelFunc

	mu    sync.Mutex // guards all below, and that accounts are defined in order
	known map[string]*entry
	due   announced
}

// entry is an account as it was defined last.
type entry struct {
	account  *auth.Account
	mappings []*mapping.Mapping
	updated  time.Time
	timer    *clock.Timer // of the next change that time brings; nil when none ever was due
	// incomplete is when an account that it imports from was looked for in vain; zero:
	// none is missing.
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

// Watch has the keeper apply changes to the connections of a broker.
func (k *Keeper) Watch(b *broker.Broker) { k.broker.Store(b) }

// Close ends what time and other servers bring about.
func (k *Keeper) Close() {
	k.cancel()
	k.wheel.Close()
	if p := k.peers.Load(); p != nil {
		p.close()
	}
}

// Authenticate asks the chain, and has the account ready that it lets somebody into.
func (k *Keeper) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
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
	if err := k.Load(ctx, verdict.Identity.Account); err != nil {
		return auth.Verdict{Outcome: auth.Reject}, err
	}
	return verdict, nil
}

// Load sees to it that an account is there as its document says. An account that no
// document describes has to be there already.
func (k *Keeper) Load(ctx context.Context, name string) error {
	a, err := k.Resolve(ctx, name)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil // accounts are what the configuration says
	}
	if err != nil {
		if _, there := k.set.Lookup(name); there && !k.describes(name) {
			return nil
		}
		return fmt.Errorf("account %q: %w", name, err)
	}
	if k.upToDate(a) {
		return nil
	}
	return k.adopt(ctx, a)
}

// describes reports whether a document has described the account before.
func (k *Keeper) describes(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known[name] != nil
}

// retry is how soon an account that lacks another is looked at again.
const retry = time.Second

// upToDate reports whether the account is defined as that, and lacks nothing that
// could be looked for again.
func (k *Keeper) upToDate(a *auth.Account) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := k.known[a.Name]
	return e != nil && same(e.account, a) && (e.incomplete.IsZero() || k.now().Sub(e.incomplete) < retry)
}

// adopt defines an account as a, or as what it has become since, together with the
// accounts that it imports from and that nobody has asked for yet.
func (k *Keeper) adopt(ctx context.Context, a *auth.Account) error {
	for {
		batch := k.gather(ctx, a)
		if err := k.define(batch); err != nil {
			return err
		}
		latest, err := k.Resolve(ctx, a.Name)
		if err != nil || same(a, latest) {
			return nil
		}
		a = latest
	}
}

// same reports whether two answers say the same of an account. An authenticator that
// keeps its answers gives the same one again; others make a new one each time.
func same(a, b *auth.Account) bool { return a == b || reflect.DeepEqual(a, b) }

// gather returns the account and those that it needs, directly or through others. One
// that cannot be had is left out.
func (k *Keeper) gather(ctx context.Context, first *auth.Account) []*auth.Account {
	batch, seen := []*auth.Account{first}, map[string]bool{first.Name: true}
	for i := 0; i < len(batch); i++ {
		for _, m := range batch[i].Imports {
			if seen[m.Account] {
				continue
			}
			seen[m.Account] = true
			if k.describes(m.Account) {
				continue
			}
			a, err := k.Resolve(ctx, m.Account)
			if errors.Is(err, auth.ErrUnknownAccount) && k.fetch(ctx, m.Account) {
				a, err = k.Resolve(ctx, m.Account)
			}
			if err != nil {
				k.log.Debugf("Account [%s] imports from account [%s]: %v", batch[i].Name, m.Account, err)
				continue
			}
			batch = append(batch, a)
		}
	}
	return batch
}

// define puts documents into force.
func (k *Keeper) define(batch []*auth.Account) error {
	if err := k.enter(batch); err != nil {
		return err
	}
	if k.Defined != nil {
		for _, a := range batch {
			k.Defined(a)
		}
	}
	return nil
}

// Known are the documents in force.
func (k *Keeper) Known() []*auth.Account {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make([]*auth.Account, 0, len(k.known))
	for _, e := range k.known {
		all = append(all, e.account)
	}
	return all
}

// enter defines accounts as documents say.
func (k *Keeper) enter(batch []*auth.Account) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.now()
	definitions := make([]account.Definition, len(batch))
	for i, a := range batch {
		e := k.known[a.Name]
		if e == nil {
			e = new(entry)
			k.known[a.Name] = e
		}
		var err error
		if definitions[i], err = define(a, now, e.mappings); err != nil {
			k.log.Errorf("Account [%s]: %v", a.Name, err)
		}
		e.account, e.mappings, e.updated = a, definitions[i].Mappings, now
	}
	for _, a := range batch {
		k.completeLocked(k.known[a.Name], now)
	}
	return k.applyLocked(definitions)
}

// completeLocked notes what an account lacks, and when it changes by itself.
func (k *Keeper) completeLocked(e *entry, now time.Time) {
	e.incomplete = time.Time{}
	for _, m := range e.account.Imports {
		if k.known[m.Account] == nil {
			e.incomplete = now
		}
	}
	k.stopLocked(e)
	if next := nextChange(e.account, now); !next.IsZero() {
		name := e.account.Name
		if e.timer == nil {
			e.timer = new(clock.Timer)
		}
		k.wheel.Arm(e.timer, next.Sub(now), func(time.Time) { go k.passed(name) })
	}
}

// stopLocked forgets the next change that time would have brought.
func (k *Keeper) stopLocked(e *entry) {
	if e.timer != nil {
		k.wheel.Stop(e.timer)
	}
}

func (k *Keeper) applyLocked(definitions []account.Definition) error {
	if k.Share != nil {
		for i := range definitions {
			k.Share(&definitions[i])
		}
	}
	affected, refused, err := k.set.Define(definitions...)
	for _, r := range refused {
		k.log.Debugf("%v", r)
	}
	if b := k.broker.Load(); b != nil && err == nil {
		b.Redefine(affected)
	}
	return err
}

// passed is called when something of an account has come to its end: its connections
// are told when it is the account itself, else what it imports is looked at again.
func (k *Keeper) passed(name string) {
	k.mu.Lock()
	e := k.known[name]
	if e == nil || k.ctx.Err() != nil {
		k.mu.Unlock()
		return
	}
	a, expired := e.account, over(e.account.Expires, k.now())
	k.mu.Unlock()
	if expired {
		k.recheck(name)
		return
	}
	if err := k.define([]*auth.Account{a}); err != nil {
		k.log.Errorf("Account [%s]: %v", name, err)
	}
}

// Recheck has the broker judge connections again, if there is one.
func (k *Keeper) Recheck(selects func(*auth.Identity) bool) {
	if b := k.broker.Load(); b != nil {
		b.Recheck(selects)
	}
}

// recheck has the users of an account judged again.
func (k *Keeper) recheck(name string) {
	k.Recheck(func(id *auth.Identity) bool { return id.Account == name })
}

// refresh makes the present document of an account effective, for live connections
// too. Nothing happens to an account that nobody has asked for.
func (k *Keeper) refresh(ctx context.Context, name string) error {
	if !k.describes(name) {
		return nil
	}
	a, err := k.Resolve(ctx, name)
	switch {
	case err == nil:
		err = k.adopt(ctx, a)
	case errors.Is(err, auth.ErrUnknownAccount), errors.Is(err, auth.ErrAccountExpired):
		err = k.withdraw(name)
	}
	k.recheck(name)
	return err
}

// withdraw closes an account whose document is no more.
func (k *Keeper) withdraw(name string) error {
	gone := &auth.Account{Name: name, Expires: k.now()}
	k.mu.Lock()
	if e := k.known[name]; e != nil {
		k.stopLocked(e)
		e.account, e.updated = gone, k.now()
	}
	err := k.applyLocked([]account.Definition{closed(name)})
	k.mu.Unlock()
	if k.Defined != nil {
		k.Defined(gone)
	}
	return err
}

// Reload makes the documents of all accounts effective that somebody has asked for,
// after another configuration was put into force.
func (k *Keeper) Reload(ctx context.Context) {
	k.mu.Lock()
	names := make([]string, 0, len(k.known))
	for name := range k.known {
		names = append(names, name)
	}
	k.mu.Unlock()
	for _, name := range names {
		if err := k.refresh(ctx, name); err != nil {
			k.log.Errorf("Account [%s]: %v", name, err)
		}
	}
}
