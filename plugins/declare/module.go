package declare

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/option"
)

// Module returns the module "declare".
func Module() module.Module {
	return module.Module{
		Name:    "declare",
		Needs:   []string{"jetstream"},
		Options: table,
		Commands: []module.Command{
			{Name: "declare", Usage: "compare streams with their declarations, or apply these", Run: runCommand},
		},
		// The flag -t ignores the flags that enable JetStream or a cluster, so it only warns of their absence.
		Check: func(o *config.Options, settings *option.Settings, report *option.Report) {
			report.Warnings = append(report.Warnings, newPlan(o, settings, report).unmetNeeds()...)
		},
		CheckDrivers: func(o *config.Options, plugins *host.Plugins) ([]string, error) {
			checked := new(option.Report) // Check reports its problems
			settings := Module().ReadSettings(o, checked)
			if !checked.Clean() {
				return nil, nil
			}
			return nil, newPlan(o, settings, checked).checkSharedStores(plugins)
		},
		Validate: func(next, _ *config.Options) error {
			report := new(option.Report)
			needs := newPlan(next, Module().ReadSettings(next, report), report).unmetNeeds()
			report.Errors = append(report.Errors, needs...)
			return report.Err()
		},
		New: func(h *module.Host) []module.Component { return []module.Component{component(newService(h))} },
	}
}

// component runs even without declarations, because the other servers ask for those.
func component(s *service) module.Component {
	return module.Component{
		Name:            "declarations",
		NeedsStreams:    true,
		NeedsTransforms: true, // as JetStream does
		Start:           s.start,
		Listen:          s.listen,
		Prepare:         s.prepare,
		Stop:            s.stop,
		BeforeLogin:     s.beforeLogin,
		AccountChanged:  s.accountChanged,
		Health:          s.health,
		Findings:        s.findings,
		Reloaded:        s.reloaded,
		Metrics:         s.metrics,
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{
				system.About(compareEndpoint, s.answerPeer),
				system.About(statusEndpoint, s.status).Slowly(),
				system.About(applyEndpoint, s.apply).Slowly(),
			}
		},
	}
}
