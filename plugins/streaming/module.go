package streaming

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// Module returns the module "streaming".
func Module() module.Module {
	return module.Module{
		Name:     "streaming",
		Needs:    []string{"streams"},
		After:    []string{"jetstream"}, // a bridge keeps channels there
		Features: []string{config.FeatureStreaming},
		Validate: validate,
		New: func(h *module.Host) []module.Component {
			s := &service{Host: streamhost.HostOf(h)}
			module.Provide[streamhost.Streaming](h, s)
			return []module.Component{s.component(), s.standbyComponent()}
		},
	}
}
