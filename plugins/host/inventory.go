package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/artefact"
)

// InUse lists the plugins of which something is open, by name: of one whose place another is
// taking both.
func (p *Plugins) InUse() []*Plugin {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all = slices.DeleteFunc(p.all, func(one *Plugin) bool {
		return p.loaded[one.Name] != one && one.Status().State == artefact.Idle
	})
	used := slices.DeleteFunc(slices.Clone(p.all), func(one *Plugin) bool { return one.Status().State == artefact.Idle })
	slices.SortStableFunc(used, func(a, b *Plugin) int { return strings.Compare(a.Name, b.Name) })
	return used
}

// Absent lists the optional plugins, by name, in whose place something else is open.
func (p *Plugins) Absent() []string {
	var names []string
	for _, one := range p.InUse() {
		if state := one.Status().State; one.Optional && state != artefact.Running && state != artefact.Failing {
			names = append(names, one.Name)
		}
	}
	return names
}

// What keeps a plugin from being renewed.
var (
	ErrNoPlugin   = errors.New("no such plugin")
	ErrNoExchange = errors.New("the runtime cannot reload the plugin of an open store")
	ErrAmbiguous  = errors.New("ambiguous plugin name, use CONTRACT/NAME")
)

// Renew has a plugin's place taken by a fresh one of the same artefact, whatever that is by
// now. The plugin of a store is exchanged at once. Any other is exchanged when the
// configuration is prepared and committed the next time, which again reports true for.
func (p *Plugins) Renew(ctx context.Context, name string) (again bool, err error) {
	one, err := p.named(name)
	if err != nil {
		return false, err
	}
	if strings.HasPrefix(one.Name, storageContract+"/") {
		one = p.reinstate(one)
		if one.Restart == nil {
			return false, fmt.Errorf("%s: %w", one.Name, ErrNoExchange)
		}
		return false, one.exchange(ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.renewed[one.Name]++
	p.wanted = one.Name
	return true, nil
}

// reinstate makes the plugin that has a store open the one of its name again, and returns it: a reload that was refused may have loaded another.
func (p *Plugins) reinstate(one *Plugin) *Plugin {
	for _, used := range p.InUse() {
		if used.Name == one.Name {
			one = used
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loaded[one.Name] = one
	return one
}

// exchange restarts the plugin of a store, and notes what its file is by now.
func (p *Plugin) exchange(ctx context.Context) (err error) {
	var sum artefact.Sum
	if p.Sum != sum { // an address has none
		sum, err = p.source.Digest()
		if err != nil {
			return err
		}
	}
	if err = p.Restart(ctx); err == nil {
		p.exchanged.Store(&edition{sum, p.readVersion(ctx)})
	}
	return err
}

// readVersion finds out which version the artefact is by now; empty if it does not tell.
func (p *Plugin) readVersion(ctx context.Context) string {
	source := *p.source // runtimes write to it
	fresh, err := p.loader.Load(ctx, &source)
	if err != nil {
		source.Log.Warn("The version of the plugin is unknown", "error", err)
		return ""
	}
	return fresh.Manifest.Version
}

// Version is that of the artefact that serves, which for a store need not be the one that was loaded.
func (p *Plugin) Version() string {
	if e := p.exchanged.Load(); e != nil {
		return e.version
	}
	return p.Manifest.Version
}

// Digest is that of the file that serves, which for a store need not be the one that was loaded; zero for an address.
func (p *Plugin) Digest() artefact.Sum {
	if e := p.exchanged.Load(); e != nil {
		return e.sum
	}
	return p.Sum
}

// named finds a plugin by its name, with the contract or without.
func (p *Plugins) named(name string) (*Plugin, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if one := p.loaded[name]; one != nil {
		return one, nil
	}
	var found []*Plugin
	for _, one := range p.loaded {
		if strings.HasSuffix(one.Name, "/"+name) {
			found = append(found, one)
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
