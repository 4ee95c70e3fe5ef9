package mqtt

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// Module returns the module "mqtt".
func Module() module.Module {
	return module.Module{
		Name: "mqtt",
		// It stops while the sessions can still be stored. It does not wait for JetStream at the start, because the
		// WebSocket listener needs it at once.
		After:    []string{"jetstream", "streaming"},
		Features: []string{config.FeatureMQTT},
		Validate: validate,
		New: func(h *module.Host) []module.Component {
			m := &service{Host: wiring.HostOf(h)}
			module.Provide[wiring.MQTT](h, m)
			return []module.Component{m.component()}
		},
	}
}
