package httpapi

import (
	"context"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

var (
	listen = option.Listen("listen").Check(checkPort).
		Doc("Address of the HTTP API; without it, the API is off.")
	allowedOrigins = option.TextOrList("allowed_origins").Check(checkOrigins).
			Doc("Origins of the web pages that may call the API, such as https://app.example.com.")
	maxLogins = option.Number("max_logins").Default(1000).Check(checkPositive).
			Doc("How many logins are kept for later requests.")
)

func checkPort(n *option.Node, a option.Address) {
	if a.Port < -1 || a.Port > 65535 {
		n.Errorf("listen needs a port from 1 to 65535, or -1 for any, got %d", a.Port)
	}
}

func checkPositive(n *option.Node, value int64) {
	if value < 1 {
		n.Errorf("%s must be at least 1, got %d", n.Key, value)
	}
}

// Module returns the module "httpapi".
func Module() module.Module {
	return module.Module{
		Name:  "httpapi",
		After: []string{"deployments", "jetstream"}, // its callers are their clients
		Options: option.NewTable(listen, allowedOrigins, maxLogins, userCookie, passCookie, tokenCookie, jwtCookie,
			passHeaders, idempotencyHeader),
		New: func(h *module.Host) []module.Component {
			var s *service // needs no lock, because the steps of the life cycle never overlap
			var health atomic.Pointer[error]
			health.Store(new(error))
			return []module.Component{{
				Name:            "HTTP API",
				NeedsTransforms: true,
				Enabled:         func(o *config.Options) bool { return h.Settings(o).Has("listen") },
				Start: func(_ context.Context, o *config.Options) error {
					s = newService(h, o, func(err error) { health.Store(&err) })
					return nil
				},
				Listen: func(o *config.Options) error { return s.listen(o) },
				Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
					return s.prepare(old, next)
				},
				LameDuck: func() { s.drain() },
				Stop:     func(ctx context.Context) { s.stop(ctx) },
				Health:   func() error { return *health.Load() },
			}}
		},
	}
}
