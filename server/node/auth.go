package node

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
)

const (
	// jwtReloadTimeout bounds how long a reload waits for account JWTs. Slower ones are fetched on first use.
	jwtReloadTimeout = 5 * time.Second
	// jwtLookupTimeout bounds how long a monitoring request waits for an account JWT.
	jwtLookupTimeout = 2 * time.Second
	// recheckTimeout bounds how long a reload waits for the re-checks that it causes. Slower ones go on afterwards.
	recheckTimeout = time.Second
)

// authentication owns the accounts and the authenticator chain. They are one component because each needs the other:
// the chain resolves the system account at the start, and a reload defines accounts before users are bound to them.
type authentication struct{ *Node }

func authComponent(n *Node) module.Component {
	a := authentication{n}
	return module.Component{
		Name:    "auth",
		Start:   a.start,
		Ready:   func(*config.Options) { n.background.Go(a.runRechecks) },
		Prepare: a.prepare,
		Stop:    a.stop,
		Monitor: func(s *monitor.Source) {
			s.Described, s.Authenticators = a.accountJWT, a.authenticatorStats
		},
	}
}

func (a authentication) start(ctx context.Context, o *config.Options) error {
	a.accounts = account.NewSet()
	a.plugins = host.NewPlugins(a.config.Registry, a.pluginLog(), CacheDir())
	a.plugins.InterruptWith(a.ctx)
	a.auth = host.NewAuthentication(a.plugins, host.Environment{
		Log:     a.pluginLog(),
		Clock:   a.clock,
		Recheck: func(selects func(*auth.Identity) bool) { a.jwtAccounts.Recheck(selects) },
		Refresh: func(account string) { a.jwtAccounts.Refresh(account) },
		Load:    func(ctx context.Context, account string) error { return a.jwtAccounts.Load(ctx, account) },
		Broker:  func() *broker.Broker { return a.broker },
		Server:  serverDescription(o),
	})
	a.jwtAccounts = accounts.NewKeeperWithClock(a.auth, a.accounts, a.log, a.clock)
	a.jwtAccounts.Share = implicitParts(o)
	a.jwtAccounts.Defined = a.accountChanged
	a.logins = &logins{Keeper: a.jwtAccounts, node: a.Node}
	a.jwtAccounts.InUse = a.needsAccount
	module.Provide(a.host, a.accounts)
	module.Provide(a.host, a.jwtAccounts)
	module.Provide(a.host, a.plugins)
	module.Provide(a.host, a.auth)
	if err := wiring.ApplyInitial(ctx, a.auth, o); err != nil {
		return fmt.Errorf("cannot open the authenticators: %w", err)
	}
	a.warnOfUnusedBudgets(o)
	if err := checkAccountNames(o, a.auth.ResolvesAccounts()); err != nil {
		return err
	}
	if configured.OperatorMode(o) && o.System.Account != "" && !o.System.Disabled {
		// Only the cause is logged here. prepareAccounts reports that the account is missing.
		if err := a.jwtAccounts.Load(ctx, o.System.Account); err != nil {
			a.log.Errorf("System account: %v", err)
		}
	}
	change, err := a.prepareAccounts(o)
	if err != nil {
		return err
	}
	change.Commit()
	a.jwtAccounts.SetTemplates(accountTemplates(o))
	return nil
}

// accountChanged follows an account that is not configured.
func (a authentication) accountChanged(changed *auth.Account) {
	if observer, found := module.Find[wiring.AccountObserver](a.host); found {
		observer(changed)
	}
	a.announceAccount(changed.Name)
	a.releaseIfGone(changed.Name)
}

func (a authentication) runRechecks() { a.auth.RunRechecks(a.ctx, a.broker.Sessions().RecheckEvery) }

// awaitRechecks lets the users' new rights take effect before a reload reports its success.
func (n *Node) awaitRechecks() {
	if n.broker == nil { // a node without the core's components
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, recheckTimeout)
	defer cancel()
	n.broker.Sessions().AwaitRechecks(ctx)
}

func (a authentication) prepareAccounts(o *config.Options) (*account.Change, error) {
	definitions, err := accountDefinitions(o)
	if err != nil {
		return nil, err
	}
	return a.accounts.Prepare(definitions)
}

func (a authentication) prepare(ctx context.Context, old, next *config.Options) (config.Change, error) {
	accounts, err := a.prepareAccounts(next)
	if err != nil {
		return nil, err
	}
	chain, err := a.auth.Prepare(ctx, old, next)
	if err != nil {
		return nil, err
	}
	change := &authChange{
		node: a.Node, accounts: accounts, templates: accountTemplates(next), chain: chain,
		anonymous: anonymousUser(next),
	}
	resolves := a.auth.WillResolveAccounts(chain)
	a.willResolveAccounts.Store(resolves)
	if err := checkAccountNames(next, resolves); err != nil {
		change.Abort()
		return nil, err
	}
	return change, nil
}

// authChange is a prepared reload of the accounts and the authenticator chain.
type authChange struct {
	node      *Node
	accounts  *account.Change
	templates []accounts.Template
	chain     config.Change // nil if the chain is unchanged
	anonymous string        // see anonymousUser
}

// Commit implements config.Change.
func (c *authChange) Commit() {
	contract.Of(c.node.broker).Transforms().BeginReload() // until pipelineChange commits
	c.accounts.Commit()
	c.node.broker.Retire(c.accounts.Removed())
	c.node.jwtAccounts.SetTemplates(c.templates)
	for _, removed := range c.accounts.Removed() {
		c.node.releaseIfGone(removed.Name())
	}
	c.node.logins.anonymous.Store(c.anonymous)
	if c.chain != nil {
		c.chain.Commit()
	}
	ctx, cancel := context.WithTimeout(context.Background(), jwtReloadTimeout)
	defer cancel()
	c.node.jwtAccounts.Reload(ctx)
}

// Abort implements config.Change.
func (c *authChange) Abort() {
	if c.chain != nil {
		c.chain.Abort()
	}
}

func (a authentication) stop(ctx context.Context) {
	a.jwtAccounts.Close()
	if err := a.auth.Close(ctx); err != nil {
		a.log.Errorf("Error closing the authenticators: %v", err)
	}
}

// serverDescription returns what auth drivers learn about the server from the configuration.
func serverDescription(o *config.Options) sdk.Server {
	return sdk.Server{
		Version: broker.NATSVersion, Host: o.Client.Host, Tags: o.Identity.Tags, Cluster: configured.ClusterName(o),
	}
}

func (a authentication) accountJWT(name string) (monitor.Described, bool) {
	ctx, cancel := context.WithTimeout(context.Background(), jwtLookupTimeout)
	defer cancel()
	d, ok := a.jwtAccounts.Described(ctx, name)
	return monitor.Described{
		Document: string(d.Document), Updated: d.Updated, Expired: d.Expired, Incomplete: d.Incomplete,
	}, ok
}

func (a authentication) authenticatorStats() []monitor.Authenticator {
	all := []monitor.Authenticator{}
	failing := make(map[string]bool)
	for _, o := range a.auth.Outages() {
		failing[o.Name] = o.Confirmed
	}
	for _, u := range a.auth.Usage() {
		all = append(all, monitor.Authenticator{
			Name: u.Name, Driver: u.Driver, Asked: u.Asked, Accepted: u.Accepted, Rejected: u.Rejected,
			Failures: u.Failures, CallTime: u.CallTime, Failing: failing[u.Name],
		})
	}
	return all
}
