package deployments

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// Module returns the module "deployments".
func Module() module.Module {
	return module.Module{
		Name:     "deployments",
		Needs:    []string{"streams"},
		Features: []string{config.FeatureDeployments},
		CheckDrivers: func(o *config.Options, plugins *host.Plugins) ([]string, error) {
			_, err := newDeploymentPolicy(o, plugins)
			if o.Deployments == nil {
				return nil, err
			}
			chain, chainErr := plugins.Plan(o) // the core reports its error
			return deploymentWarnings(o, chainErr == nil && chain.ResolvesAccounts()), err
		},
		New: func(h *module.Host) []module.Component {
			d := &deployments{Host: streamhost.HostOf(h)}
			module.Provide[wiring.Deployments](h, d)
			module.Provide[wiring.DeploymentWarnings](h, d.failingVersions)
			module.Provide[streamhost.DeploymentLoader](h, d.loadFrom)
			return d.components()
		},
	}
}
