package standard

import (
	"context"

	"github.com/trellismq/trellis/plugins/console"
	"github.com/trellismq/trellis/plugins/declare"
	"github.com/trellismq/trellis/plugins/deployments"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/httpapi"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/migration"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/mqtt"
	"github.com/trellismq/trellis/plugins/streaming"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/plugins/webhooks"
	"github.com/trellismq/trellis/server/node"
)

// list returns the built-in modules, which have no drivers.
func list() []module.Module {
	return []module.Module{
		streams.Module(), jetstream.Module(), deployments.Module(), migration.Module(), declare.Module(),
		streaming.Module(), mqtt.Module(), console.Module(), httpapi.Module(), webhooks.Module(),
	}
}

// With returns the built-in modules, and one named "drivers" with the given drivers.
func With(drivers host.Drivers) []module.Module {
	return append(list(), module.Module{Name: "drivers", Drivers: drivers})
}

// Modules returns the built-in modules in order.
func Modules() node.Modules {
	modules, err := node.NewModules(list()...)
	if err != nil {
		panic(err) // the list is fixed, and every test uses it
	}
	return modules
}

type modulesKey struct{}

// WithModules returns a context that passes a program's modules to commands whose public API takes only drivers.
func WithModules(ctx context.Context, modules node.Modules) context.Context {
	return context.WithValue(ctx, modulesKey{}, modules)
}

// ModulesFrom returns the modules that [WithModules] attached to ctx, or else the built-in ones.
func ModulesFrom(ctx context.Context) node.Modules {
	if modules, attached := ctx.Value(modulesKey{}).(node.Modules); attached {
		return modules
	}
	return Modules()
}
