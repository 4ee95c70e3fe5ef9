package migration

import (
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// Module returns the module "migration".
func Module() module.Module {
	return module.Module{
		Name:    "migration",
		Needs:   []string{"streams", "jetstream"},
		After:   []string{"deployments"},
		Preview: preview,
		New: func(h *module.Host) []module.Component {
			s := &changeoverService{Host: streamhost.HostOf(h)}
			module.Provide[wiring.ClusterImport](h, s)
			return s.components()
		},
	}
}
