package delivery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/delivery/internal/roundtrip"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/logf"
)

// ErrNoAccount is returned for an account that is not defined.
var ErrNoAccount = errors.New("account is not defined")

// DefaultCacheMemory is the size of the match caches that the server's memory budget may lower.
const DefaultCacheMemory = 64 << 20

// Config is the fixed configuration of a [Dispatcher].
type Config struct {
	ServerName  string
	Accounts    *account.Set
	CacheMemory int64 // bytes for the match caches of all sources
	Clock       *timing.Clock
	Log         logf.Logger
	// PublishMetric publishes a service latency metric in an account.
	PublishMetric func(account, subject string, document []byte) error
}

// Limits are the settings of a [Dispatcher] that a reload can change.
type Limits struct {
	MaxPayload int64 // bytes of header and body; negative for no limit
	// NoStall drops messages for a congested receiver instead of stalling their producer.
	NoStall bool
}

// Dispatcher is the state that all sources and targets of one server share. It is safe for concurrent use.
type Dispatcher struct {
	config      Config
	hash        string          // of the server's name, in trails
	ctx         context.Context // ends at shutdown
	generations *sublist.Generations

	limits            atomic.Pointer[Limits]
	transforms        runner.Runner
	configured        generations
	traceHandler      atomic.Pointer[func(*msgtrace.Trace)]
	changesHandler    atomic.Pointer[func(*msgtrace.Trace)] // for traces of changes, without a traceHandler
	tracePermits      sync.Map                              // has a tracePermit as each key
	gateways          atomic.Pointer[Gateways]              // nil without gateways
	cacheBudget       cacheBudget
	unpinned          unpinWaiters
	streams           Streams
	lastID            atomic.Uint64
	stalls            atomic.Int64
	clusterName       atomic.Value // string
	latency           latency.Tracker
	budgets           budget.Table
	drops             *drops.Log
	clientEvents      *clientevent.Queues
	sweeper           sweeper
	routeEpoch        atomic.Uint64 // counts the calls of SetRoutes
	routeEpochMu      sync.Mutex    // orders its changes
	routeMissingUntil atomic.Int64  // Unix milliseconds; see SetRouteMissing
	pauses            Pauses
	holds             Holds
	peers             roundtrip.Set
	lastReleaseRoutes atomic.Int32 // see CountPeer
	asked             askedServers

	mu struct {
		sync.Mutex
		accounts  map[string]*Account
		globals   []*globalSubscription
		suspended map[suspension]bool
		relinked  map[*Account]bool // whose imports have changed since the last RefreshAccounts
		watchers  []*func(a *Account, active bool)
	}
}

// NewDispatcher returns a dispatcher whose transform calls are cancelled when ctx ends.
func NewDispatcher(ctx context.Context, config Config, limits Limits) *Dispatcher {
	d := &Dispatcher{config: config, ctx: ctx, generations: sublist.NewGenerations()}
	d.hash = replypath.Hash(config.ServerName)
	d.transforms.Init(ctx, runnerHost{d}, &d.budgets, config.Log)
	d.configured.current.Store(&Generation{number: 1})
	d.latency.Init(latency.Config{
		ServerName: config.ServerName, Clock: config.Clock, Log: config.Log,
		SystemAccount: d.systemAccount, Publish: config.PublishMetric,
	})
	d.cacheBudget.limit = config.CacheMemory
	if config.CacheMemory == DefaultCacheMemory {
		d.cacheBudget.server = d.budgets.Server()
	}
	d.drops = drops.New(config.Clock.Now, config.Log.Warnf)
	d.clientEvents = clientevent.NewQueues(ctx, eventHost{d})
	d.holds.dispatcher = d
	d.streams.dispatcher = d
	d.pauses.dispatcher = d
	d.pauses.asker.Init(config.Clock)
	d.sweeper.clock = config.Clock
	d.sweeper.sources = make(map[*cacheGuard]struct{})
	d.mu.accounts = make(map[string]*Account)
	d.mu.relinked = make(map[*Account]bool)
	d.mu.suspended = make(map[suspension]bool)
	d.streams.queues.Init(ctx, leaderqueue.Config{
		Host: queueHost{d}, Clock: config.Clock, Drops: d.drops, Pool: &d.budgets.Server().Leaderless,
	})
	d.streams.remote.Init(ctx, leaderqueue.Config{}) // its queues get no messages
	d.SetLimits(limits)
	return d
}

// SetLimits replaces the limits. Sources must call Invalidate for NoStall to affect their cached matches.
func (d *Dispatcher) SetLimits(l Limits) { d.limits.Store(&l) }

// Budgets returns the budgets of the server's accounts.
func (d *Dispatcher) Budgets() *budget.Table { return &d.budgets }

// Drops returns the counts of the messages that the server has lost.
func (d *Dispatcher) Drops() *drops.Log { return d.drops }

// ClusterName returns the current name of the server's cluster, or "". A generated name can change.
func (d *Dispatcher) ClusterName() string {
	name, _ := d.clusterName.Load().(string)
	return name
}

// SetClusterName records the name of the server's cluster.
func (d *Dispatcher) SetClusterName(name string) { d.clusterName.Store(name) }

// Clock returns the server's clock.
func (d *Dispatcher) Clock() *timing.Clock { return d.config.Clock }

// Stalls returns how often a producer was stalled.
func (d *Dispatcher) Stalls() int64 { return d.stalls.Load() }

// IsSystem reports whether a is the system account.
func (d *Dispatcher) IsSystem(a *account.Account) bool { return a == d.config.Accounts.System() }

// IsSystemName reports whether the system account has this name.
func (d *Dispatcher) IsSystemName(name string) bool {
	system, exists := d.systemAccount()
	return exists && system == name
}

func (d *Dispatcher) systemAccount() (name string, exists bool) {
	system := d.config.Accounts.System()
	if system == nil {
		return "", false
	}
	return system.Name(), true
}

// Account returns an account, and activates it on first use. The empty name means the default account.
func (d *Dispatcher) Account(name string) (*Account, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.accountLocked(cmp.Or(name, account.Default))
}

func (d *Dispatcher) accountLocked(name string) (*Account, error) {
	if a := d.mu.accounts[name]; a != nil {
		return a, nil
	}
	definition, ok := d.config.Accounts.Lookup(name)
	if !ok {
		return nil, fmt.Errorf("account %q: %w", name, ErrNoAccount)
	}
	a := &Account{
		Account: definition, name: name, interest: newSubscriptionList(d.generations),
		replyToken: appendToken(nil),
	}
	a.dispatcher = d
	a.replies.Init(d.config.Clock, &a.interest)
	a.recent.Init(d.config.Clock)
	a.transforms.Name = name
	a.streams.Store(d.streams.queues.Index(name))
	d.mu.accounts[name] = a // before linking, since imports may form a cycle
	if err := d.activateLocked(a); err != nil {
		delete(d.mu.accounts, name)
		a.unlistImports(a.imports.Load())
		return nil, err
	}
	d.notifyLocked(a, true)
	return a, nil
}

func (d *Dispatcher) activateLocked(a *Account) error {
	if _, err := d.linkImportsLocked(a); err != nil {
		return err
	}
	a.rules.Store(new(a.definedRules()))
	for _, g := range d.mu.globals {
		if err := g.subscribeLocked(a); err != nil {
			return err
		}
	}
	return nil
}

// ActiveAccount returns an account if it has been used, and otherwise nil.
func (d *Dispatcher) ActiveAccount(name string) *Account {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.accounts[name]
}

// ActiveAccounts returns the accounts that have been used, in no order.
func (d *Dispatcher) ActiveAccounts() []*Account {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.mu.accounts))
}

// RemoveAccounts forgets accounts that are no longer defined.
func (d *Dispatcher) RemoveAccounts(removed []*account.Account) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, definition := range removed {
		if a := d.mu.accounts[definition.Name()]; a != nil && a.Account == definition {
			delete(d.mu.accounts, a.name)
			a.unlistImports(a.imports.Load())
			d.transforms.ForgetAccount(a.name)
			d.notifyLocked(a, false)
			for _, g := range d.mu.globals {
				delete(g.subs, a)
			}
		}
	}
}

// SetTraceHandler sets the function that publishes finished traces. With nil, no message is traced.
func (d *Dispatcher) SetTraceHandler(handle func(*msgtrace.Trace)) {
	if handle == nil {
		d.traceHandler.Store(nil)
		return
	}
	d.traceHandler.Store(&handle)
}

// SetChangesHandler sets the function that publishes traces of changes while there is no trace handler. Those come only
// from other servers, and from clients with [Dispatcher.PermitTrace].
func (d *Dispatcher) SetChangesHandler(handle func(*msgtrace.Trace)) { d.changesHandler.Store(&handle) }

func (d *Dispatcher) publishTrace(t *msgtrace.Trace) {
	handle := d.traceHandler.Load()
	if handle == nil && t.OnlyChanges() {
		handle = d.changesHandler.Load()
	}
	if handle != nil {
		(*handle)(t)
	}
}

// WatchAccounts calls changed for every active account, and from then on when one becomes active, before anything is
// published in it, or is removed. The dispatcher is locked during the calls.
func (d *Dispatcher) WatchAccounts(changed func(a *Account, active bool)) (cancel func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range d.mu.accounts {
		changed(a, true)
	}
	d.mu.watchers = append(d.mu.watchers, &changed)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mu.watchers = slices.DeleteFunc(d.mu.watchers, func(w *func(*Account, bool)) bool { return w == &changed })
	}
}

func (d *Dispatcher) notifyLocked(a *Account, active bool) {
	for _, changed := range d.mu.watchers {
		(*changed)(a, active)
	}
}

// HasAccount reports whether an account is defined. It takes no lock.
func (d *Dispatcher) HasAccount(name string) bool {
	_, ok := d.config.Accounts.Lookup(name)
	return ok
}

// ServerName returns the name of this server.
func (d *Dispatcher) ServerName() string { return d.config.ServerName }
