package daemon

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/artefact"
)

// pluginsShown are the plugins as monitoring shows them.
func (s *server) pluginsShown() []monitor.Plugin {
	all := []monitor.Plugin{}
	for _, p := range s.plugins.InUse() {
		status := p.Status()
		shown := monitor.Plugin{
			Name: p.Name, Driver: driverOf(p), Version: p.Version(), Runtime: p.Runtime, Location: p.Location, Optional: p.Optional,
			State: status.State.String(), Since: status.Since.UTC(), PID: status.PID, Instances: status.Instances,
			Restarts: status.Restarts, Memory: status.Memory, Figures: status.Figures,
		}
		if sum := p.Digest(); sum != (artefact.Sum{}) {
			shown.SHA256 = sum.String()
		}
		if status.Reason != nil {
			shown.Reason = status.Reason.Error()
		}
		for _, g := range p.Grants {
			shown.Grants = append(shown.Grants, monitor.Grant{Name: g.Name, Enforced: g.Enforced})
		}
		all = append(all, shown)
	}
	return all
}

// driverOf is the name of the driver that a plugin is used for.
func driverOf(p *host.Plugin) string {
	var auth, transform, storage string
	if p.Manifest.Auth != nil {
		auth = p.Manifest.Auth.Name
	}
	if p.Manifest.Transform != nil {
		transform = p.Manifest.Transform.Name
	}
	if p.Manifest.Storage != nil {
		storage = p.Manifest.Storage.Name
	}
	return cmp.Or(auth, transform, storage)
}

// authenticatorsShown are the authenticators as monitoring shows them.
func (s *server) authenticatorsShown() []monitor.Authenticator {
	all := []monitor.Authenticator{}
	for _, u := range s.auth.Usage() {
		all = append(all, monitor.Authenticator(u))
	}
	return all
}

// pluginOptions name a plugin.
type pluginOptions struct {
	Name string `json:"name"`
}

// pluginEndpoints are the requests by which plugins are steered.
func (s *server) pluginEndpoints() []system.Endpoint {
	return []system.Endpoint{
		system.About("PLUGIN.STATUS", func(none) (any, error) { return s.documents.Pluginz(), nil }),
		system.About("PLUGIN.QUARANTINE", func(o pluginOptions) (any, error) {
			return s.transforms.Quarantine(strings.TrimPrefix(o.Name, "transform/"))
		}),
		system.About("PLUGIN.RELOAD", func(o pluginOptions) (any, error) {
			return nil, s.inTurn(context.Background(), func(ctx context.Context) error { return s.reloadPlugin(ctx, o.Name) })
		}).Slowly(),
	}
}

// reloadPlugin has a fresh plugin of the same artefact take the place of one that is in use.
func (s *server) reloadPlugin(ctx context.Context, name string) error {
	err := s.renewPlugin(ctx, name)
	if err != nil {
		s.log.Errorf("Failed to reload plugin %s: %v", name, err)
	}
	return err
}

func (s *server) renewPlugin(ctx context.Context, name string) error {
	again, err := s.plugins.Renew(ctx, name)
	if err == nil && again {
		err = config.Reload(ctx, []config.Owner{s.auth, s.transforms}, s.options, s.options)
	}
	if err == nil {
		s.log.Noticef("Reloaded plugin %s", name)
	}
	return err
}

// retryTime is how long the server waits before it tries again to get the plugins that it does without.
const retryTime = 10 * time.Second

// awaitPlugins gets plugins that are not required and were not there, as soon as they are, until the server stops.
func (s *server) awaitPlugins() {
	ticks := time.NewTicker(retryTime)
	defer ticks.Stop()
	for {
		select {
		case <-s.leaving:
			return
		case <-ticks.C:
		}
		for _, name := range s.plugins.Absent() {
			// What keeps it away is in the log, and at /pluginz.
			_ = s.inTurn(context.Background(), func(ctx context.Context) error { return s.renewPlugin(ctx, name) })
		}
	}
}
