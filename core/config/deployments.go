package config

import (
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// Deployments says who may deploy transforms to a running server, and within which bounds.
type Deployments struct {
	// Accounts are the tenants, which may deploy transforms for their own messages.
	Accounts []string
	// Keys are the files of the public keys that may sign modules. If there are none, no signature is needed.
	Keys []string
	// MaxGrants and MaxLimits are as written, or nil: the table of the WASM runtime checks them.
	MaxGrants, MaxLimits *option.Value
	// MaxModules is the number of transforms that one tenant may have.
	MaxModules int64
	// MaxModuleSize is in bytes.
	MaxModuleSize int64
	// MaxCPU is one tenant's quota in percent of a core; 0 leaves it to [Budgets].
	MaxCPU int64
	// A version that fails on RollbackPercent of its messages within RollbackWindow is rolled back.
	RollbackWindow  time.Duration
	RollbackPercent int64
}

var deploymentsSchema = option.NewSchema([]option.Binding[*Deployments]{
	option.Into(option.TextOrList("accounts").
		Doc("Accounts that may deploy transforms for their own messages. The system account always may deploy."),
		func(d *Deployments) *[]string { return &d.Accounts }),
	option.Into(option.TextOrList("keys").
		Doc("Files with cosign public keys. If given, only modules that one of them has signed can be deployed."),
		func(d *Deployments) *[]string { return &d.Keys }),
	option.Into(option.Raw("max_grants", "block", option.Map).
		Doc("The most grants that a deployment may ask for; default: none for tenants, any for the system account."),
		func(d *Deployments) **option.Value { return &d.MaxGrants }),
	option.Into(option.Raw("max_limits", "block", option.Map).
		Doc("The highest limits that a deployment may ask for; default for tenants: a module's default limits."),
		func(d *Deployments) **option.Value { return &d.MaxLimits }),
	option.Into(option.Number("max_modules").Default(10).Check(between(1, 1000)).
		Doc("Most deployed transforms of one tenant."),
		func(d *Deployments) *int64 { return &d.MaxModules }),
	option.Into(option.Size("max_module_size").Default(32<<20).Check(between(1, 128<<20)).
		Doc("Largest module or script that can be deployed."),
		func(d *Deployments) *int64 { return &d.MaxModuleSize }),
	option.Into(option.Number("max_cpu").Unit("percent of a core").Check(between(1, 100_000)).
		Doc("The max_cpu of each tenant's budget; default: that of the budgets block."),
		func(d *Deployments) *int64 { return &d.MaxCPU }),
	option.Into(option.Duration("rollback_window").Default(10*time.Minute).
		Doc("How long after its deployment a failing version is rolled back automatically; 0s for never."),
		func(d *Deployments) *time.Duration { return &d.RollbackWindow }),
	option.Into(option.Number("rollback_percent").Default(25).Check(between(1, 100)).
		Doc("Share of failed messages on one server at which a version is rolled back automatically."),
		func(d *Deployments) *int64 { return &d.RollbackPercent }),
})

var deploymentRows = []option.Binding[*Options]{
	option.Into(option.Struct("deployments", deploymentsSchema).Feature(FeatureDeployments).
		Doc("Allows deploying transforms to the running servers. Without this block, nothing can be deployed."),
		func(o *Options) **Deployments { return &o.Deployments }),
}

func between(lowest, highest int64) func(*option.Node, int64) {
	return func(n *option.Node, given int64) {
		if given < lowest || given > highest {
			n.Errorf("%s must be from %d to %d, got %d", n.Key, lowest, highest, given)
		}
	}
}

// ReadTransform reads a block like an entry of the list transforms, and adds its problems to report.
func ReadTransform(block *option.Value, report *option.Report) *Transform {
	list := &option.Value{Kind: option.List, Pos: block.Pos, List: []*option.Value{block}}
	read := transformSchema.List(option.NewNode("transforms", block.Pos, list, report), func(item *option.Node) {
		item.Errorf("expected a transform to be a block: { ... }")
	})
	if len(read) == 0 {
		return nil
	}
	return read[0]
}
