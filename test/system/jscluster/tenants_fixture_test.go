//go:build integration

package jscluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// directory is an authenticator that puts a user such as c-1 into the account of the same name. With resolves, it also
// defines the accounts that begin with "p-", as tenantBody does.
type directory struct {
	auth.NoAccounts
	auth.NoTick
	resolves   bool
	maxStreams atomic.Int64
	down       atomic.Bool // Resolve fails
	deleted    atomic.Value
}

func (d *directory) Describe() auth.Description {
	description := auth.Description{
		Name: "directory", Summary: "tenants", Options: option.NewTable(), Reads: []auth.AttemptField{auth.ReadsUser},
		Capabilities: auth.Reevaluates,
	}
	if d.resolves {
		description.Capabilities |= auth.ResolvesAccounts
	}
	return description
}

func (d *directory) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return d, nil
}

func (d *directory) Close(context.Context) error { return nil }

func (d *directory) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	if !strings.Contains(a.User, "-") || d.deleted.Load() == a.User {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.User, Account: a.User}}, nil
}

func (d *directory) Resolve(_ context.Context, name string) (*auth.Account, error) {
	switch {
	case d.down.Load():
		return nil, errors.New("the directory is down")
	case !strings.HasPrefix(name, "p-"):
		return nil, auth.ErrUnknownAccount
	}
	return &auth.Account{
		Name: name, Limits: auth.Unlimited(),
		Imports: []auth.Import{
			{Service: true, Account: "SHOP", Subject: "orders." + name + ".>", To: "orders.>"},
			{Account: "SHOP", Subject: "news." + name + ".>", To: "news.>"},
		},
		Streams: []auth.StreamLimits{{
			MaxMemory: -1, MaxStorage: 1 << 20, MaxStreams: d.maxStreams.Load(), MaxConsumers: -1,
		}},
	}, nil
}

// distantDirectory is a directory that one server may be unable to reach for accounts.
type distantDirectory struct {
	*directory
	reaches func() bool
}

func (d distantDirectory) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return d, nil
}

func (d distantDirectory) Resolve(ctx context.Context, name string) (*auth.Account, error) {
	if !d.reaches() {
		return nil, errors.New("the directory cannot be reached")
	}
	return d.directory.Resolve(ctx, name)
}

// tenantBody returns the options of a tenant's account.
func tenantBody(name string, maxStreams int64) string {
	return fmt.Sprintf(`jetstream { max_file: 1MB, max_streams: %d }
		imports: [
		  { service: { account: SHOP, subject: "orders.%[2]s.>" }, to: "orders.>" }
		  { stream: { account: SHOP, subject: "news.%[2]s.>" }, to: "news.>" }
		]`, maxStreams, name)
}

// shopAccount adds SHOP to the accounts of a test cluster.
const shopAccount = `
merge_blocks: accounts
accounts { SHOP {
  users: [{ user: shop, password: shop }]
  exports: [{ service: "orders.*.>", account_token_position: 2 }, { stream: "news.*.>", account_token_position: 2 }]
} }
`

// customers returns a template for "c-*" and the chain that assigns it. more is added to the template.
func customers(maxStreams int64, more string) string {
	return fmt.Sprintf(`account_templates { customer { match: "c-*", %s
		%s } }
		auth: [{ driver: userpass }, { driver: directory, accounts: ["c-*"], recheck: "5s" }]
		`, tenantBody("{{account()}}", maxStreams), more)
}

// anyAccount is a chain in which the directory assigns no template.
const anyAccount = "auth: [{ driver: userpass }, { driver: directory }]\n"

// tenantCluster is a cluster, or a single server, with a directory and a part of the configuration that changes.
type tenantCluster struct {
	*cluster
	directory *directory
	base      map[string]string
}

func reserveTenantCluster(t *testing.T, size int, resolves bool, config string) *tenantCluster {
	t.Helper()
	c := &tenantCluster{reserveCluster(t, size, shopAccount), &directory{resolves: resolves}, map[string]string{}}
	c.directory.maxStreams.Store(10)
	for _, s := range c.Servers {
		s.Drivers.Auth = append(s.Drivers.Auth, c.directory)
		s.Settings.Standalone = size == 1
		c.base[s.Name] = s.Settings.Config
		s.Settings.Config += config
	}
	return c
}

func startTenantCluster(t *testing.T, size int, resolves bool, config string) *tenantCluster {
	t.Helper()
	c := reserveTenantCluster(t, size, resolves, config)
	if size == 1 {
		c.Servers[0].Start()
	} else {
		c.start()
	}
	return c
}

func (c *tenantCluster) reload(config string) {
	c.t.Helper()
	for _, s := range c.Servers {
		s.Settings.Config = c.base[s.Name] + config
		s.Reload()
	}
}

// liveTenants returns the accounts of the template that a server has.
func liveTenants(s *testcluster.Server) (names []string) {
	for _, a := range s.Node().Broker().InspectAccounts() {
		if strings.HasPrefix(a.Name, "c-") {
			names = append(names, a.Name)
		}
	}
	return names
}

func awaitTenants(t *testing.T, s *testcluster.Server, want ...string) {
	t.Helper()
	poll.Until(t, func() error {
		if got := liveTenants(s); !slices.Equal(got, want) {
			return fmt.Errorf("%s has the tenants %q, want %q", s.Name, got, want)
		}
		return nil
	})
}

func (c *client) awaitClosed() {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if !c.nc.IsClosed() {
			return errors.New("the connection is still open")
		}
		return nil
	})
}
