package jetstream

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// Module returns the module "jetstream", which serves the JetStream API on the engine of module streams.
func Module() module.Module {
	return module.Module{
		Name:     "jetstream",
		Needs:    []string{"streams"},
		Features: []string{config.FeatureJetStream},
		Validate: checkLimitChanges,
		Preview:  previewImport,
		New: func(h *module.Host) []module.Component {
			s := &moduleService{Host: streamhost.HostOf(h)}
			module.Provide[wiring.AccountObserver](h, s.accountChanged)
			module.Provide[wiring.AccountUse](h, s.usesAccount)
			module.Provide[wiring.SharedStoreConditions](h, func() []wiring.PluginCondition {
				return s.trials.amend(s.outages.conditions(s.Stores().Shared()))
			})
			guard := &importGuard{Host: s.Host}
			return append(guard.components(), s.component(), sharedStoresComponent(s))
		},
	}
}
