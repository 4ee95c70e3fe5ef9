package node

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/artefact"
)

// CacheDir returns the directory in which plugin runtimes cache compiled code, or "" if the user has no cache
// directory.
func CacheDir() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, buildinfo.Name)
}

// pluginControl reports on external plugins and reloads them. The components that use a plugin open and close it.
type pluginControl struct{ *Node }

func pluginsComponent(n *Node) module.Component {
	p := pluginControl{n}
	return module.Component{
		Name: "plugins",
		Ready: func(*config.Options) {
			n.background.Go(p.retryOptional)
			n.background.Go(p.followUpgrades)
		},
		Monitor: func(s *monitor.Source) { s.Plugins = p.stats },
		Endpoints: func() []system.Endpoint {
			reload := system.About(admin.WithResponse[any](observe.Reload).Serve(p.serveReload))
			return append(p.observeEndpoints(), reload.Slowly())
		},
	}
}

// reloadPlugin replaces a plugin with a new instance of the same artefact.
func (p pluginControl) reloadPlugin(name string) error {
	return p.whileServing(context.Background(), func() error {
		for _, d := range p.transforms.Deployments() {
			if d.Config.Name == strings.TrimPrefix(name, "transform/") {
				return fmt.Errorf("%s is deployed and has no file to reload: deploy a new version instead", name)
			}
		}
		err := p.renew(name)
		if err == nil {
			p.log.Noticef("Reloaded plugin %s", name)
		}
		return err
	})
}

func (p pluginControl) renew(name string) error {
	reopen, err := p.plugins.Renew(p.ctx, name)
	if err != nil || !reopen {
		return err
	}
	o := p.Options()
	err = p.plugins.KeepingOthers(func(fullName string) error {
		var owner config.Owner = p.auth
		if strings.HasPrefix(fullName, transformPrefix) {
			owner = p.transforms
		}
		return config.Reload(pluginsettings.WithoutRereading(p.ctx), []config.Owner{owner}, o, o)
	})
	if err != nil {
		p.plugins.CancelRenewal(name)
	}
	return err
}

func (p pluginControl) stats() []monitor.Plugin {
	all := []monitor.Plugin{}
	for _, plugin := range p.plugins.InUse() {
		status := plugin.Status()
		stats := monitor.Plugin{
			Name: plugin.Name, Driver: driverName(plugin), Version: plugin.Version(), Runtime: plugin.Runtime,
			Location: plugin.Location, Optional: plugin.Optional,
			State: status.State.String(), Since: status.Since.UTC(), PID: status.PID, Instances: status.Instances,
			Restarts: status.Restarts, Memory: status.Memory, Figures: signedFigures(status.Figures),
		}
		if sum := plugin.Digest(); sum != (artefact.Sum{}) {
			stats.SHA256 = sum.String()
		}
		if status.Reason != nil {
			stats.Reason = status.Reason.Error()
		}
		for _, g := range plugin.Grants {
			stats.Grants = append(stats.Grants, monitor.Grant{Name: g.Name, Enforced: g.Enforced})
		}
		if name, ok := strings.CutPrefix(plugin.Name, "transform/"); ok {
			for _, service := range p.transforms.Granted(name) {
				stats.Grants = append(stats.Grants, monitor.Grant{Name: service, Enforced: true})
			}
		}
		all = append(all, stats)
	}
	return all
}

// driverName returns the name of the driver that a plugin provides.
func driverName(p *host.Plugin) string {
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

// signedFigures reads a plugin's counters as signed numbers, since adding a negative one wraps around.
func signedFigures(figures map[string]uint64) map[string]int64 {
	signed := make(map[string]int64, len(figures))
	for name, count := range figures {
		signed[name] = int64(count)
	}
	return signed
}
