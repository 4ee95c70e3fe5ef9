package host

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Plugins finds the drivers that configurations name: those that are compiled in, and those
// in artefacts, of which it knows all that are in use. It is safe for concurrent use.
type Plugins struct {
	registry *Registry
	log      Logger
	cache    string
	inspects bool // artefacts are not run

	mu        sync.Mutex         // guards all below
	loaded    map[string]*Plugin // by name, the last one each
	all       []*Plugin          // also those whose place others have taken, while they are open
	renewed   map[string]int     // how often, by name
	wanted    string             // the name of an optional plugin that has to be there the next time
	unchecked option.Report
}

// NewPlugins makes Plugins that run artefacts. cache is a folder for what runtimes can make
// again, empty for none.
func NewPlugins(r *Registry, log Logger, cache string) *Plugins {
	return &Plugins{registry: r, log: log, cache: cache, loaded: make(map[string]*Plugin), renewed: make(map[string]int)}
}

// Inspect makes Plugins that run nothing of an artefact: enough to check a configuration, but
// drivers that are not compiled in cannot be opened.
func Inspect(r *Registry) *Plugins {
	p := NewPlugins(r, nil, "")
	p.inspects = true
	return p
}

// Plugin is an artefact in use.
type Plugin struct {
	*artefact.Plugin
	// Name is the contract and what the configuration calls the driver: "transform/redact".
	Name string
	// Runtime is its key, Location that of the artefact, as they are configured.
	Runtime, Location string
	// Origin is the same for a driver that is found again, and another one when anything of
	// the artefact, or of what is configured for its runtime, is different.
	Origin string
	// Optional: the server does without it where it has to.
	Optional bool

	source    *artefact.Artefact
	loader    Runtime
	exchanged atomic.Pointer[edition] // that the last restart brought
}

// edition is what an artefact is at some time.
type edition struct {
	sum     artefact.Sum
	version string
}

// The contracts, as names of plugins begin.
const (
	authContract      = "auth"
	transformContract = "transform"
	storageContract   = "storage"
)

// Transform finds a transform driver, which the configuration calls name. The origin is that of a
// plugin, empty for a driver that is compiled in. Without a driver the report says why.
func (p *Plugins) Transform(at *config.Place, name string, report *option.Report) (driver transform.Driver, origin string) {
	if at.Driver != "" {
		return compiledIn(p.registry.transform, "unknown transform driver", at, report), ""
	}
	found := p.find(transformContract, name, at, report)
	if found == nil {
		return nil, ""
	}
	if found.Transform == nil {
		report.Errorf(at.Pos, "%s has no transform driver", found.Location)
	}
	return found.Transform, found.Origin
}

// Storage finds a storage driver, as Transform does.
func (p *Plugins) Storage(at *config.Place, name string, report *option.Report) (driver storage.Driver, origin string) {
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

// authenticator finds an authenticator driver, as Transform does.
func (p *Plugins) authenticator(at *config.Place, name string, report *option.Report) (driver registered, origin string) {
	if at.Driver != "" {
		return compiledIn(p.registry.auth, "unknown authenticator driver", at, report), ""
	}
	found := p.find(authContract, name, at, report)
	if found == nil {
		return registered{}, ""
	}
	if found.Auth == nil {
		report.Errorf(at.Pos, "%s has no authenticator driver", found.Location)
		return registered{}, ""
	}
	return registered{found.Auth, found.Auth.Describe()}, found.Origin
}

// compiledIn finds a driver among those that the program has, or complains.
func compiledIn[D any](known map[string]D, complaint string, at *config.Place, report *option.Report) D {
	driver, ok := known[at.Driver]
	if !ok {
		report.Errorf(at.Pos, "%s %q, this program has: %s", complaint, at.Driver, names(known))
	}
	return driver
}

// find loads an artefact, unless it is what the plugin of that name is made of already. That one is started again if it was given up.
func (p *Plugins) find(contract, name string, at *config.Place, report *option.Report) *Plugin {
	key, location := at.Artefact()
	runtime := p.registry.runtimes[key]
	if runtime == nil {
		report.Errorf(at.Pos, "%s %s: this program has no runtime %q, it has: %s", contract, location, key, names(p.registry.runtimes))
		return nil
	}
	before := len(report.Errors)
	settings := runtime.Options().Read(option.NewNode(key, at.Pos, at.Beside, report))
	if len(report.Errors) > before {
		return nil
	}
	fresh := &Plugin{Name: contract + "/" + name, Runtime: key, Location: location, Optional: !at.Required}
	a := &artefact.Artefact{Name: fresh.Name, Location: location, Settings: settings, Log: NewLog(p.log).With("plugin", fresh.Name), Cache: p.cache}
	if runtime.Options().Lookup("sha256") != nil {
		a.Sum = artefact.SumOption.Get(settings)
	}
	fresh.source = a
	fresh.loader = runtime
	var err error
	fresh.Plugin, err = p.load(runtime, a, at.Pos)
	if wanted := p.wants(fresh.Name); fresh.Optional && (err == nil || !wanted) {
		fresh.Plugin = p.optional(runtime, a, fresh.Plugin, err, wanted)
		err = nil
	}
	if err != nil {
		report.Errorf(at.Pos, "%s: %v", fresh.Name, err)
		return nil
	}
	found := p.enter(fresh, settings)
	if found != fresh && found.Restart != nil && found.Status().State == artefact.Stopped {
		_ = found.Restart(context.Background()) // what keeps it away is in the log, and no fault of the configuration
	}
	return found
}

// enter makes a plugin the one of its name, or returns the one that is the same.
func (p *Plugins) enter(fresh *Plugin, settings *option.Settings) *Plugin {
	p.mu.Lock()
	defer p.mu.Unlock()
	fresh.Origin = origin(fresh, settings, p.renewed[fresh.Name])
	if known := p.loaded[fresh.Name]; known != nil && known.is(fresh, settings) {
		return known
	}
	p.loaded[fresh.Name] = fresh
	p.all = append(p.all, fresh)
	return fresh
}

// is reports whether a plugin that was just loaded is the one that serves. That of a store keeps its origin when it is exchanged.
func (p *Plugin) is(fresh *Plugin, settings *option.Settings) bool {
	if p.exchanged.Load() == nil {
		return p.Origin == fresh.Origin
	}
	unexchanged := &Plugin{Plugin: p.Plugin, Runtime: fresh.Runtime, Location: fresh.Location}
	return p.Digest() == fresh.Sum && p.Origin == origin(unexchanged, settings, 0)
}

// wants reports whether a plugin is one that Renew was called for: then it is known to be missed.
func (p *Plugins) wants(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	wanted := p.wanted == name
	if wanted {
		p.wanted = ""
	}
	return wanted
}

// load makes a plugin of an artefact, or one that can only be looked at.
func (p *Plugins) load(runtime Runtime, a *artefact.Artefact, pos option.Position) (*artefact.Plugin, error) {
	if !p.inspects {
		return runtime.Load(context.Background(), a)
	}
	return p.inspect(runtime, a, pos)
}

// origin tells artefacts apart, and what is configured for their runtimes. Nobody can tell
// from it what that is: there may be secrets in it.
func origin(p *Plugin, settings *option.Settings, renewed int) string {
	hash := sha256.New()
	manifest, _ := json.Marshal(p.Manifest) // it was read from JSON
	fmt.Fprintf(hash, "%s\n%s\n%s\n%s\n%d\n%s", p.Runtime, p.Location, p.Sum, manifest, renewed, option.WriteJSON(settings.Written()).Text)
	return hex.EncodeToString(hash.Sum(nil))
}
