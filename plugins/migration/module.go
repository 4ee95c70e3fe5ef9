package migration

import (
	"github.com/trellismq/trellis/internal/plugin/wiring"
	"github.com/trellismq/trellis/internal/streams/streamhost"
	"github.com/trellismq/trellis/plugins/module"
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
