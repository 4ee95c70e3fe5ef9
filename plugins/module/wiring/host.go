package wiring

import (
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/mesh/gateway"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/transforms"
)

// Host is module.Host with the internal parts of the core. The accessors return nil for a part that does not run.
type Host struct {
	*module.Host
	Control
	// Logger is the server's log, in the form of nats-server's lines.
	Logger broker.Logger
}

// HostOf returns the Host of a built-in module. It may be called from Module.New.
func HostOf(h *module.Host) Host {
	control := Get[Control](h)
	return Host{Host: h, Control: control, Logger: control.Process().Log}
}

// Get is module.Find for a type whose zero value means absent.
func Get[T any](h *module.Host) T {
	value, _ := module.Find[T](h)
	return value
}

// Contract returns the public part, for module.Provide and module.Find.
func (h Host) Contract() *module.Host { return h.Host }

// Accounts returns the server's accounts.
func (h Host) Accounts() *account.Set { return Get[*account.Set](h.Host) }

// JWTAccounts returns the keeper of the accounts that JWTs, plugins and templates define.
func (h Host) JWTAccounts() *accounts.Keeper { return Get[*accounts.Keeper](h.Host) }

// ResolvesAccounts reports whether an authenticator defines accounts.
func (h Host) ResolvesAccounts() bool { return Get[*host.Authentication](h.Host).ResolvesAccounts() }

// Certificates returns the keeper of the listeners' certificates.
func (h Host) Certificates() *certs.Keeper { return Get[*certs.Keeper](h.Host) }

// Plugins returns the drivers and the loaded plugins.
func (h Host) Plugins() *host.Plugins { return Get[*host.Plugins](h.Host) }

// Transforms returns the transform pipeline.
func (h Host) Transforms() *transforms.Transforms { return Get[*transforms.Transforms](h.Host) }

// Router returns the routes.
func (h Host) Router() *routing.Router { return Get[*routing.Router](h.Host) }

// Gateways returns the connections to other clusters.
func (h Host) Gateways() *gateway.Manager { return Get[*gateway.Manager](h.Host) }

// Leafs returns the leaf node connections.
func (h Host) Leafs() *leaf.Manager { return Get[*leaf.Manager](h.Host) }

// Budgets returns the budgets of the server and its accounts.
func (h Host) Budgets() *budget.Table { return contract.Of(h.Broker()).Budgets() }
