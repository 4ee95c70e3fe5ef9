package host

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
)

// addressRuntime is the configuration key of remote plugins.
const addressRuntime = "address"

// refreshTimeout is how long a reload waits for the manifest of a remote plugin that it leaves alone.
const refreshTimeout = 2 * time.Second

// unchangedRemote returns the remote plugin that is in use with the same entry as fresh, or nil. fresh has not been
// loaded.
func (p *Plugins) unchangedRemote(fresh *Plugin) *Plugin {
	if fresh.Runtime != addressRuntime {
		return nil
	}
	return p.unchanged(fresh)
}

// unchanged is unchangedRemote for any runtime.
func (p *Plugins) unchanged(fresh *Plugin) *Plugin {
	for _, used := range slices.Backward(p.InUse()) {
		sameEntry := used.Name == fresh.Name && used.Runtime == fresh.Runtime && used.Location == fresh.Location &&
			used.Optional == fresh.Optional
		if sameEntry && sameSettings(used.source.Settings.Written(), fresh.source.Settings.Written()) {
			return used
		}
	}
	return nil
}

// errKept says that a reload keeps a remote plugin as it is.
var errKept = errors.New("the plugin is kept")

// refresh loads a remote plugin that is in use, in case it has been upgraded, or returns errKept. A plugin that does
// not answer, or whose TLS files are being written, is kept, so that it does not hold up the rest of the reload. So is
// a store, which cannot be opened a second time: its runtime checks the manifest whenever it reconnects.
func (p *Plugins) refresh(ctx context.Context, fresh *Plugin) (*artefact.Plugin, error) {
	if fresh.isStore() {
		return nil, errKept
	}
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	loaded, err := fresh.loader.Load(ctx, fresh.source)
	if err != nil {
		return nil, errKept
	}
	return loaded, nil
}

func (p *Plugin) isStore() bool { return strings.HasPrefix(p.Name, storageContract+"/") }

// Answers reports whether a remote plugin returns its manifest. It is true for any other. Internal use: the server
// asks before Renew, since other reloads would wait behind one that waits for a silent plugin.
func (p *Plugins) Answers(ctx context.Context, name string) bool {
	plugin, err := p.lookup(name)
	if err != nil || plugin.Runtime != addressRuntime {
		return true
	}
	source := *plugin.source // runtimes write to it
	_, err = plugin.loader.Load(ctx, &source)
	return !outage.Is(err)
}

// manifestChange is the error with which a runtime refuses a plugin that has come back with another manifest.
type manifestChange interface {
	error
	ManifestChanged()
}

// Upgraded returns the names of the authenticators and transforms that have come back with another manifest. They get
// no calls until they are renewed. Internal use: only the server needs it.
func (p *Plugins) Upgraded() (names []string) {
	p.mu.Lock()
	supervised := slices.DeleteFunc(slices.Clone(p.all), func(plugin *Plugin) bool {
		return plugin.isStore() || !plugin.isSupervised()
	})
	p.mu.Unlock()
	for _, plugin := range supervised {
		if plugin.isUpgraded() {
			names = append(names, plugin.Name)
		}
	}
	return names
}

func (p *Plugin) isUpgraded() bool {
	_, changed := errors.AsType[manifestChange](p.Status().Reason)
	return changed
}

// mayRefuseItsSettings reports whether a plugin is down, and may have been replaced by a version that does not accept
// its entry.
func (p *Plugin) mayRefuseItsSettings() bool {
	return p.isUpgraded() || p.Runtime == addressRuntime && p.Status().State == artefact.Restarting
}
