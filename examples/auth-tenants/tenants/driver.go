package tenants

import (
	"context"
	"crypto/subtle"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators for the users of tenants, who log in as NAME@TENANT with the tenant's key.
type Driver struct{}

var (
	name        = option.Text("name").Required().Doc("Name of the tenant, and of its account.")
	key         = option.Text("key").Required().Secret().Doc("Password of its people.")
	connections = option.Number("connections").Doc("Connections that it may have at a time; any number when not set.")
	offers      = option.TextOrList("offers").Doc("Subjects of which other tenants may have the messages.")
	takes       = option.TextOrList("takes").Doc("Tenants of which it has the messages that they offer.")
	list        = option.Blocks("tenants", option.NewTable(name, key, connections, offers, takes)).Required().
			Doc("All tenants.")
	table = option.NewTable(list)
)

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:         "tenants",
		Summary:      "people of tenants, with what the account of each is",
		Reads:        []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword},
		Options:      table,
		Capabilities: auth.Reevaluates | auth.ResolvesAccounts,
	}
}

// Open makes the account of each tenant.
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (auth.Authenticator, error) {
	offered := make(map[string][]string)
	for _, t := range list.Get(settings) {
		offered[name.Get(t)] = offers.Get(t)
	}
	all := make(map[string]tenant)
	for _, t := range list.Get(settings) {
		a := &auth.Account{Name: name.Get(t), Limits: auth.Unlimited()}
		if most := connections.Get(t); most > 0 {
			a.Limits.MaxConnections = most
		}
		for _, subject := range offers.Get(t) {
			a.Exports = append(a.Exports, auth.Export{Subject: subject})
		}
		for _, other := range takes.Get(t) {
			if _, known := offered[other]; !known {
				return nil, fmt.Errorf("%s takes messages of %s, which is no tenant", a.Name, other)
			}
			for _, subject := range offered[other] {
				a.Imports = append(a.Imports, auth.Import{Account: other, Subject: subject})
			}
		}
		all[a.Name] = tenant{a, key.Get(t)}
	}
	return &registry{tenants: all}, nil
}

// registry is immutable once opened.
type registry struct {
	auth.NoAccounts // supplies the account methods other than Resolve
	auth.NoTick
	tenants map[string]tenant
}

type tenant struct {
	account *auth.Account
	key     string
}

// Authenticate checks the tenant's key. A user name without a tenant is left to the next authenticator.
func (r *registry) Authenticate(_ context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	_, tenantName, named := strings.Cut(attempt.User, "@")
	t, known := r.tenants[tenantName]
	switch {
	case !named:
		return auth.Verdict{Outcome: auth.NotMine}, nil
	case !known || subtle.ConstantTimeCompare([]byte(t.key), []byte(attempt.Password)) == 0:
		return auth.Verdict{Outcome: auth.Reject, Detail: "no such tenant, or not its key"}, nil
	}
	return auth.Verdict{
		Outcome: auth.Accept, Identity: &auth.Identity{User: attempt.User, Key: attempt.User, Account: tenantName},
	}, nil
}

// Resolve returns the account of a tenant.
func (r *registry) Resolve(_ context.Context, account string) (*auth.Account, error) {
	if t, known := r.tenants[account]; known {
		return t.account, nil
	}
	return nil, auth.ErrUnknownAccount
}

// Close has nothing to release.
func (*registry) Close(context.Context) error { return nil }
