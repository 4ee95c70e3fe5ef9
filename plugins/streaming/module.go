package streaming

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/streams/streamhost"
	"github.com/trellismq/trellis/plugins/module"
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
