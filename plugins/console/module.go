package console

import (
	"net/http"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/console/internal/pages"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// Module returns the module "console".
func Module() module.Module {
	return module.Module{
		Name:     "console",
		After:    []string{"deployments", "jetstream", "streaming", "mqtt"}, // its users are their clients
		Features: []string{config.FeatureConsole},
		Validate: validate,
		New: func(contract *module.Host) []module.Component {
			h := &consoleHost{Host: wiring.HostOf(contract)}
			history := &recorder{consoleHost: h}
			mux := http.NewServeMux()
			mux.Handle("GET /console/history", history)
			pages.Register(mux, "", http.HandlerFunc(h.serveConsoleAPI))
			contract.HandleHTTP("/console", mux)
			contract.HandleHTTP("/console/", mux)
			return []module.Component{history.component(), listenerComponent(h), h.component()}
		},
	}
}
