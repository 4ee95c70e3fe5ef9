package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
)

// InUse returns the plugins that have an open driver, sorted by name. While a plugin is being replaced, it lists both
// the old and the new one.
func (p *Plugins) InUse() []*Plugin {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all = slices.DeleteFunc(p.all, func(plugin *Plugin) bool {
		return p.loaded[plugin.Name] != plugin && plugin.Status().State == artefact.Idle
	})
	used := slices.DeleteFunc(slices.Clone(p.all), func(plugin *Plugin) bool {
		return plugin.Status().State == artefact.Idle
	})
	slices.SortStableFunc(used, func(a, b *Plugin) int { return strings.Compare(a.Name, b.Name) })
	return used
}

// Retain releases the plugins of files and addresses whose names are not among the configured ones. Each is listed
// until it has closed. Call it after a reload, also a refused one. Internal use: only the server needs it.
func (p *Plugins) Retain(configured []string) {
	p.mu.Lock()
	for name, plugin := range p.loaded {
		isDeployed := plugin.source.Content != ""
		isOpenStore := plugin.isStore() && plugin.Status().State != artefact.Idle // its streams may still be moving
		if !isDeployed && !isOpenStore && !slices.Contains(configured, name) {
			delete(p.loaded, name)
			delete(p.renewed, name)
		}
	}
	p.mu.Unlock()
	p.InUse() // drops the plugins that have closed
}

// Absent returns the sorted names of the optional plugins that are in use but unavailable.
func (p *Plugins) Absent() []string {
	var names []string
	for _, plugin := range p.InUse() {
		if plugin.Optional && !plugin.works() {
			names = append(names, plugin.Name)
		}
	}
	return names
}

// Errors of Renew.
var (
	ErrNoPlugin   = errors.New("no such plugin")
	ErrNoExchange = errors.New("the runtime cannot reload the plugin of an open store")
	ErrAmbiguous  = errors.New("ambiguous plugin name, use CONTRACT/NAME")
)

// Renew replaces a plugin with a fresh load of its artefact, which may have changed. A storage plugin is restarted at
// once. Any other plugin is replaced when the configuration is next prepared and committed; again reports that the
// caller must do that.
func (p *Plugins) Renew(ctx context.Context, name string) (again bool, err error) {
	plugin, err := p.lookup(name)
	if err != nil {
		return false, err
	}
	if plugin.isStore() {
		plugin = p.reinstate(plugin)
		if plugin.Restart == nil {
			return false, fmt.Errorf("%s: %w", plugin.Name, ErrNoExchange)
		}
		return false, plugin.restart(ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.renewed[plugin.Name]++
	p.renewing = plugin.Name
	return true, nil
}

// CancelRenewal undoes Renew after the reload has failed, so that later reloads keep the plugin that is in use.
// Internal use: only the server needs it.
func (p *Plugins) CancelRenewal(name string) {
	plugin, err := p.lookup(name)
	if err != nil {
		return
	}
	p.reinstate(plugin)
	p.takeRenewal(plugin.Name)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.renewed[plugin.Name]--
}

// reinstate registers the plugin that is in use under its name again, and returns it. A refused reload may
// have registered another one.
func (p *Plugins) reinstate(plugin *Plugin) *Plugin {
	for _, used := range p.InUse() {
		if used.Name == plugin.Name {
			plugin = used
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loaded[plugin.Name] = plugin
	return plugin
}

// restart restarts a storage plugin, and records the current digest and version of its file.
func (p *Plugin) restart(ctx context.Context) (err error) {
	var sum artefact.Sum
	if p.Sum != sum { // an address has none
		sum, err = p.source.Digest()
		if err != nil {
			return err
		}
	}
	if err = p.Restart(ctx); err == nil {
		p.restarted.Store(&artefactVersion{sum, p.readVersion(ctx)})
	}
	return err
}

// stoppedRestartWait is how long a reload waits for a stopped plugin, which may hang at its start.
const stoppedRestartWait = 5 * time.Second

// restartForReload restarts a plugin whose entry a reload leaves alone.
func (p *Plugin) restartForReload(ctx context.Context) {
	if p.Status().State == artefact.Stopped {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, stoppedRestartWait)
		defer cancel()
	}
	_ = p.Restart(ctx) // a failure is logged, and is not a configuration error
}

// readVersion returns the artefact's current version, or "" if it is unknown.
func (p *Plugin) readVersion(ctx context.Context) string {
	source := *p.source // runtimes write to it
	fresh, err := p.loader.Load(ctx, &source)
	if err != nil {
		source.Log.Warn("The version of the plugin is unknown", "error", err)
		return ""
	}
	return fresh.Manifest.Version
}

// loadedVersion returns the digest and version of the artefact as it was last loaded or renewed.
func (p *Plugin) loadedVersion() artefactVersion {
	if e := p.restarted.Load(); e != nil {
		return *e
	}
	return artefactVersion{p.Sum, p.Manifest.Version}
}

// Version returns the version of the running artefact. It is empty if a replaced file was started after a failure.
func (p *Plugin) Version() string {
	if p.runsReplacedFile() {
		return ""
	}
	return p.loadedVersion().version
}

// Digest returns the digest of the running file, or zero for an address. After a restart, it may differ from the one
// first loaded.
func (p *Plugin) Digest() artefact.Sum {
	if p.Status == nil {
		return p.loadedVersion().sum
	}
	return cmp.Or(p.Status().Sum, p.loadedVersion().sum)
}

// needsRestart reports whether the plugin has stopped, or runs another file than the one that was loaded.
func (p *Plugin) needsRestart() bool {
	return p.Status().State == artefact.Stopped || p.runsReplacedFile()
}

// runsReplacedFile reports whether a restart after a failure has started another file than the one that was loaded.
func (p *Plugin) runsReplacedFile() bool { return p.Digest() != p.loadedVersion().sum }

// lookup finds a plugin by its name, with or without the contract prefix.
func (p *Plugins) lookup(name string) (*Plugin, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if plugin := p.loaded[name]; plugin != nil {
		return plugin, nil
	}
	var found []*Plugin
	for _, plugin := range p.loaded {
		if strings.HasSuffix(plugin.Name, "/"+name) {
			found = append(found, plugin)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, fmt.Errorf("%q: %w", name, ErrAmbiguous)
	}
	return nil, fmt.Errorf("%q: %w, available: %s", name, ErrNoPlugin, names(p.loaded))
}
