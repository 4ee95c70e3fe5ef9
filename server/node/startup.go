package node

import (
	"cmp"
	"context"
	"maps"
	"runtime"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/system"
)

// loggingComponent logs the version at the start and applies the logging options at a reload. It is first in the list
// because the broker reads the trace setting from the log.
func loggingComponent(n *Node) module.Component {
	return module.Component{
		Name: "logging",
		Start: func(context.Context, *config.Options) error {
			build := buildinfo.Current()
			n.log.Noticef("Starting %s", buildinfo.Name)
			n.log.Noticef("  Version:  %s", build.Version)
			n.log.Noticef("  Git:      [%s]", build.CommitText())
			n.log.Debugf("  Go build: %s", runtime.Version())
			return nil
		},
		Prepare: func(ctx context.Context, old, next *config.Options) (config.Change, error) {
			return n.log.Prepare(ctx, old, next)
		},
	}
}

// identityComponent generates the server's keys, and logs its name before any driver can log.
func identityComponent(n *Node) module.Component {
	return module.Component{
		Name: "identity",
		Start: func(_ context.Context, o *config.Options) (err error) {
			if n.keys, err = broker.NewKeys(); err != nil {
				return err
			}
			n.log.Noticef("  Name:     %s", cmp.Or(o.Identity.Name, n.keys.ID()))
			n.log.Noticef("  ID:       %s", n.keys.ID())
			logFeatureFlags(n.log, o.Identity.FeatureFlags)
			return nil
		},
	}
}

// logFeatureFlags logs the configured feature flags and those that are unknown.
func logFeatureFlags(log Logger, configured map[string]bool) {
	if len(configured) == 0 {
		return
	}
	var known, unknown []string
	for _, flag := range slices.Sorted(maps.Keys(configured)) {
		if byDefault, exists := config.KnownFeatureFlags[flag]; exists {
			known = append(known, flag+" ("+flagState(byDefault, configured[flag])+")")
		} else {
			unknown = append(unknown, flag)
		}
	}
	log.Noticef("  Feature flags:")
	log.Noticef("    Configured:    %s", cmp.Or(strings.Join(known, ", "), "none"))
	if len(unknown) > 0 {
		log.Noticef("    Unsupported:   %s", strings.Join(unknown, ", "))
	}
}

func flagState(byDefault, configured bool) string {
	switch {
	case byDefault && configured:
		return "enabled"
	case byDefault:
		return "opt-out"
	case configured:
		return "opt-in"
	}
	return "disabled"
}

// largePayload is the max_payload, in bytes, above which the server warns.
const largePayload = 8 << 20

// configurationComponent logs which file is in use, and remarks on its contents as nats-server does.
func configurationComponent(n *Node) module.Component {
	return module.Component{
		Name: "configuration",
		Start: func(_ context.Context, o *config.Options) error {
			if n.config.File != "" {
				n.log.Noticef("Using configuration file: %s (%s)", n.config.File, o.Digest)
			}
			if o.Limits.MaxPayload > largePayload {
				n.log.Warnf("Maximum payloads over 8.00 MB are generally discouraged " +
					"and could lead to poor performance")
			}
			if system := n.accounts.System(); system != nil && o.Account(system.Name()) == nil {
				n.log.Debugf("Created system account: %q", system.Name())
			}
			return nil
		},
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{system.About(wiring.Reload.Serve(n.reloadAndReport)).Slowly()}
		},
	}
}
