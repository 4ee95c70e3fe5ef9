package host

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"unique"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Plugins finds the drivers that a configuration names, both compiled-in and in artefacts, and tracks the plugins in
// use. It is safe for concurrent use.
type Plugins struct {
	registry    *Registry
	log         Logger
	cache       string
	ctx         context.Context // ends the wait for a plugin
	inspectOnly bool            // artefacts are inspected, never run

	loadsModules bool // WASM modules are loaded in spite of inspectOnly

	mu        sync.Mutex         // guards all below
	loaded    map[string]*Plugin // the latest plugin of each name
	all       []*Plugin          // includes replaced plugins that are still open
	renewed   map[string]int     // number of Renew calls, by name
	renewing  string             // name of the plugin whose next load must succeed even if it is optional
	unchecked option.Report
	outages   map[entry]option.Complaint // the latest complaint that a plugin has not answered
	keeping   keeping
	broken    map[string]error // see Broken
}

// NewPlugins returns a Plugins that runs artefacts. cache is a directory for files that runtimes can regenerate, or
// empty for none.
func NewPlugins(r *Registry, log Logger, cache string) *Plugins {
	return &Plugins{
		registry: r, log: log, cache: cache, loaded: make(map[string]*Plugin), renewed: make(map[string]int),
		ctx: context.Background(), outages: make(map[entry]option.Complaint),
	}
}

// InterruptWith makes ctx end any wait for a plugin that is being loaded. Call it before any other method. Internal
// use: only the server needs it.
func (p *Plugins) InterruptWith(ctx context.Context) { p.ctx = ctx }

// Inspect returns a Plugins that never runs an artefact. It can check a configuration, but can open only compiled-in
// drivers.
func Inspect(r *Registry) *Plugins {
	p := NewPlugins(r, nil, "")
	p.inspectOnly = true
	return p
}

// Plugin is an artefact in use.
type Plugin struct {
	*artefact.Plugin
	// Name is the contract and the driver's configured name, such as "transform/redact".
	Name string
	// Runtime is the runtime's configuration key, and Location is the artefact's configured path or address.
	Runtime, Location string
	// Origin identifies the artefact and its runtime settings. It changes when either of them does.
	Origin string
	// Optional means that the server runs without the plugin if it is unavailable.
	Optional bool

	source    *artefact.Artefact
	content   unique.Handle[string] // lets the deployments of one module share source.Content
	loader    Runtime
	restarted atomic.Pointer[artefactVersion] // set by the latest restart of a storage plugin
}

// artefactVersion is the digest and version of an artefact.
type artefactVersion struct {
	sum     artefact.Sum
	version string
}

// The contracts, which are the prefixes of plugin names.
const (
	authContract      = "auth"
	transformContract = "transform"
	storageContract   = "storage"
)

// Transform returns the driver for the transform called name. The origin is the plugin's Origin, or empty for a
// compiled-in driver. If there is no driver, Transform adds the reason to report.
func (p *Plugins) Transform(
	at *config.Place, name string, report *option.Report,
) (driver transform.Driver, origin string) {
	if at.Driver != "" {
		return compiledIn(p.registry.transform, "unknown transform driver", at, report), ""
	}
	return transformOf(p.find(transformContract, name, at, report), at, report)
}

// transformOf returns the transform driver and the origin of a plugin, which may be nil.
func transformOf(found *Plugin, at *config.Place, report *option.Report) (driver transform.Driver, origin string) {
	if found == nil {
		return nil, ""
	}
	if found.Transform == nil {
		report.Errorf(at.Pos, "%s has no transform driver: it is a plugin of another kind. Check that it is the "+
			"right file", found.Location)
	}
	return found.Transform, found.Origin
}

// Storage is like Transform, for a storage driver.
func (p *Plugins) Storage(
	at *config.Place, name string, report *option.Report,
) (driver storage.Driver, origin string) {
	if reason, omitted := p.registry.omittedStorage[at.Driver]; omitted && p.registry.storage[at.Driver] == nil {
		report.Errorf(at.Pos, "store %q: storage driver %q is not available: %s", name, at.Driver, reason)
		return nil, ""
	}
	if at.Driver != "" {
		return compiledIn(p.registry.storage, fmt.Sprintf("store %q: unknown storage driver", name), at, report), ""
	}
	found := p.find(storageContract, name, at, report)
	if found == nil {
		return nil, ""
	}
	if found.Storage == nil {
		report.Errorf(at.Pos, "%s has no storage driver", found.Location)
	}
	return found.Storage, found.Origin
}

// authenticator is like Transform, for an authenticator driver.
func (p *Plugins) authenticator(
	at *config.Place, name string, report *option.Report,
) (driver authDriver, origin string) {
	if at.Driver != "" {
		return compiledIn(p.registry.auth, "unknown authenticator driver", at, report), ""
	}
	found := p.find(authContract, name, at, report)
	if found == nil {
		return authDriver{}, ""
	}
	if found.Auth == nil {
		report.Errorf(at.Pos, "%s has no authenticator driver", found.Location)
		return authDriver{}, ""
	}
	return authDriver{found.Auth, found.Auth.Describe(), found.Status}, found.Origin
}

// buildAdvice ends the error for a driver or a runtime that the program does not have.
const buildAdvice = "If this build lacks a built-in one, use the full program, or add it with `trellis build --with`"

// compiledIn returns a compiled-in driver, or reports an error that begins with message.
func compiledIn[D any](known map[string]D, message string, at *config.Place, report *option.Report) D {
	driver, ok := known[at.Driver]
	if !ok {
		remedy := cmp.Or(suggest.Hint(at.Driver, slices.Sorted(maps.Keys(known))...), ".\n  "+buildAdvice)
		report.Errorf(at.Pos, "%s %q, this program has: %s%s", message, at.Driver, names(known), remedy)
	}
	return driver
}

// find loads an artefact and returns its plugin. If the plugin of that name is unchanged, find returns the existing
// one, and restarts it if it has stopped or runs another file.
func (p *Plugins) find(contract, name string, at *config.Place, report *option.Report) *Plugin {
	return p.findIn(p.ctx, "", contract, name, at, report)
}

// findIn is find for an artefact with the given content. If that is empty, it is read from the artefact's location.
func (p *Plugins) findIn(
	ctx context.Context, content, contract, name string, at *config.Place, report *option.Report,
) *Plugin {
	key, location := at.Artefact()
	runtime := p.registry.runtimes[key]
	if runtime == nil {
		report.Errorf(at.Pos, "%s %s: this program has no runtime %q, it has: %s.\n  %s",
			contract, location, key, names(p.registry.runtimes), buildAdvice)
		return nil
	}
	before := len(report.Errors)
	settings := runtime.Options().Read(option.NewNode(key, at.Pos, at.Beside, report))
	if len(report.Errors) > before {
		return nil
	}
	fresh := &Plugin{Name: contract + "/" + name, Runtime: key, Location: location, Optional: !at.Required}
	fresh.content = unique.Make(content)
	a := &artefact.Artefact{
		Name: fresh.Name, Location: location, Content: fresh.content.Value(), Settings: settings,
		Log: NewLog(p.log).With("plugin", fresh.Name), Cache: p.cache,
	}
	readsFile := runtime.Options().Lookup("sha256") != nil
	if readsFile {
		a.Sum = artefact.SumOption.Get(settings)
	}
	fresh.source = a
	fresh.loader = runtime
	if used := p.kept(fresh); used != nil {
		return p.reinstate(used)
	}
	if known := p.unchangedModule(fresh); known != nil {
		return known
	}
	mustOpen := p.takeRenewal(fresh.Name)
	var err error
	if used := p.unchangedRemote(fresh); used != nil && !mustOpen {
		fresh.Plugin, err = p.refresh(ctx, fresh)
		if errors.Is(err, errKept) {
			return p.reinstate(used)
		}
	} else {
		fresh.Plugin, err = p.load(ctx, runtime, a, at.Pos)
	}
	if !mustOpen {
		if used := p.keptAfterLoad(fresh, err); used != nil {
			return p.reinstate(used)
		}
	}
	if readsFile && content == "" {
		err = explainMissing(err, location, at.Pos.File)
	}
	if fresh.Optional && (err == nil || !mustOpen) {
		if err != nil && p.inspectOnly {
			p.warnUnchecked(at.Pos, "%s cannot be loaded, so the server would start without it: %v", fresh.Name, err)
		}
		fresh.Plugin = p.makeOptional(fresh, err, mustOpen)
		err = nil
	}
	if err != nil {
		p.reportLoadError(report, at.Pos, fresh.Name, err)
		return nil
	}
	found := p.register(fresh, settings)
	if found != fresh && found.Restart != nil && found.needsRestart() {
		found.restartForReload(p.ctx)
	}
	return found
}

// register records a plugin under its name and returns it, or returns the existing one if that is the same.
func (p *Plugins) register(fresh *Plugin, settings *option.Settings) *Plugin {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.loaded[fresh.Name]
	if known != nil && !fresh.isStore() && known.runsReplacedFile() {
		// Even if the file was put back, only a new generation drops the cached results of the replacement.
		p.renewed[fresh.Name]++
	}
	fresh.Origin = origin(fresh, settings, p.renewed[fresh.Name])
	if known != nil && known.sameAs(fresh, settings) {
		return known
	}
	p.loaded[fresh.Name] = fresh
	p.all = append(p.all, fresh)
	return fresh
}

// sameAs reports whether fresh, which was just loaded, is the same as the running plugin p. A storage plugin keeps its
// origin when it is restarted, so its current digest is compared instead.
func (p *Plugin) sameAs(fresh *Plugin, settings *option.Settings) bool {
	if p.restarted.Load() == nil {
		return p.Origin == fresh.Origin
	}
	original := &Plugin{Plugin: p.Plugin, Runtime: fresh.Runtime, Location: fresh.Location}
	return p.loadedVersion().sum == fresh.Sum && p.Origin == origin(original, settings, 0)
}

// takeRenewal reports whether Renew was last called for this plugin, and clears that mark. A failure to load the plugin
// is then reported even if it is optional.
func (p *Plugins) takeRenewal(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	mustOpen := p.renewing == name
	if mustOpen {
		p.renewing = ""
	}
	return mustOpen
}

// load loads an artefact, or only inspects it.
func (p *Plugins) load(
	ctx context.Context, runtime Runtime, a *artefact.Artefact, pos option.Position,
) (*artefact.Plugin, error) {
	// Loading a script runs none of its code, and its driver knows more of that code than the manifest.
	if !p.inspectOnly || runtime.Name() == "script" || runtime.Name() == "wasm" && p.loadsModules {
		return runtime.Load(ctx, a)
	}
	return p.inspect(runtime, a, pos)
}

// origin returns an identifier for an artefact and its runtime settings. It is a hash, because the settings may contain
// secrets.
func origin(p *Plugin, settings *option.Settings, renewed int) string {
	hash := sha256.New()
	manifest, _ := json.Marshal(p.Manifest) // it was read from JSON
	fmt.Fprintf(hash, "%s\n%s\n%s\n%s\n%d\n%s",
		p.Runtime, p.Location, p.Sum, manifest, renewed, option.WriteJSON(settings.Written()).Text)
	return hex.EncodeToString(hash.Sum(nil))
}
