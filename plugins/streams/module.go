package streams

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// Module returns the module "streams".
func Module() module.Module {
	return module.Module{
		Name:     "streams",
		Features: []string{config.FeatureStorageDrivers},
		Validate: func(next, active *config.Options) error {
			return cmp.Or(validateReplication(next), validateExtension(next, active), checkStoreDir(next))
		},
		Preview:      func(o *config.Options) ([]string, error) { return nil, checkStoreDir(o) },
		CheckDrivers: checkStores,
		New: func(contract *module.Host) []module.Component {
			h := streamhost.HostOf(contract)
			guard := &deploymentGuard{Host: h}
			reloader := &storeReloader{Host: h}
			return slices.Concat(
				[]module.Component{storesComponent(h, reloader), replicationComponent(h)},
				guard.components(),
				[]module.Component{
					engineComponent(h, guard, reloader), storeMoveComponent(h, reloader), doctorComponent(h),
					storeReclaimComponent(reloader),
				},
			)
		},
	}
}
