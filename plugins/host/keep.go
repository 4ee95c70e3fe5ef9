package host

import (
	"errors"
	"io/fs"
	"maps"
	"os/exec"
	"slices"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
)

// This file decides when a reload goes on with the plugin that is in use, instead of loading its artefact again. That
// is possible only while the plugin's entry is unchanged.

// keeping says which plugins the running reload does not load again.
type keeping struct {
	allBut string           // if not empty, the only plugin that is loaded
	down   bool             // those that are down, and may have been upgraded
	broken map[string]error // the optional ones whose new version has failed, by name; nil if none may be kept
}

func (p *Plugins) changeKeeping(change func(*keeping)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.keeping)
}

// kept returns the plugin that the running reload uses in place of fresh, or nil. fresh has not been loaded.
func (p *Plugins) kept(fresh *Plugin) *Plugin {
	p.mu.Lock()
	k := p.keeping
	isBroken := k.broken[fresh.Name] != nil
	isRenewed := p.renewing == fresh.Name || k.allBut == fresh.Name
	p.mu.Unlock()
	switch {
	case isRenewed, fresh.source.Content != "": // a deployment is no part of the reload
		return nil
	case k.allBut != "", isBroken:
		return p.unchanged(fresh)
	case k.down:
		if used := p.unchanged(fresh); used != nil && used.mayRefuseItsSettings() {
			return used
		}
	}
	return nil
}

// KeepingOthers calls reload, which then loads no other plugin than the one that Renew was last called for. reload gets
// its full name. Internal use: only the server needs it.
func (p *Plugins) KeepingOthers(reload func(name string) error) error {
	p.mu.Lock()
	name := p.renewing
	p.keeping = keeping{allBut: name}
	p.mu.Unlock()
	defer p.changeKeeping(func(k *keeping) { *k = keeping{} })
	return reload(name)
}

// RetryKeepingDown calls reload. If that fails while a plugin is down that may have been upgraded, it calls reload once
// more without loading such plugins, so that their new versions do not hold up other changes. The error is always that
// of the first call. It also keeps the optional plugins that work, and whose new version does not; see Broken. Internal
// use: only the server needs it.
func (p *Plugins) RetryKeepingDown(reload func() error) error {
	p.changeKeeping(func(k *keeping) { *k = keeping{broken: make(map[string]error)} })
	defer p.changeKeeping(func(k *keeping) {
		p.broken = k.broken
		*k = keeping{}
	})
	err := p.retryKeepingBroken(reload)
	if err == nil || !slices.ContainsFunc(p.InUse(), (*Plugin).mayRefuseItsSettings) {
		return err
	}
	p.changeKeeping(func(k *keeping) { k.down = true })
	retryErr := p.retryKeepingBroken(reload)
	if retryErr != nil {
		return err
	}
	NewLog(p.log).Warn("The reload is applied, but a plugin stays down", "error", err)
	return nil
}

// retryKeepingBroken repeats reload while each failure shows a further plugin to be broken. A version that fails only
// when it is opened is part of the plan by then, so the plan must be made again.
func (p *Plugins) retryKeepingBroken(reload func() error) error {
	for {
		known := len(p.brokenSoFar())
		err := reload()
		broken := p.brokenSoFar()
		if err != nil && len(broken) > known {
			continue
		}
		if err == nil {
			for _, name := range slices.Sorted(maps.Keys(broken)) {
				NewLog(p.log).Warn("The plugin is kept, because its new version does not work",
					"plugin", name, "error", broken[name])
			}
		}
		return err
	}
}

// Broken returns the optional plugins that have kept their old version in the latest reload, with the error of the new
// one. Internal use: only the server needs it.
func (p *Plugins) Broken() map[string]error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.broken)
}

func (p *Plugins) brokenSoFar() map[string]error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.keeping.broken)
}

// noteBroken has no effect outside a reload of the configuration.
func (p *Plugins) noteBroken(name string, err error) {
	p.changeKeeping(func(k *keeping) {
		if k.broken != nil {
			k.broken[name] = err
		}
	})
}

// keptAfterLoad returns the plugin to use in place of fresh, whose load has returned err, or nil.
func (p *Plugins) keptAfterLoad(fresh *Plugin, err error) *Plugin {
	lookup, lookupFailed := errors.AsType[*exec.Error](err)
	lacksProgram := lookupFailed && (errors.Is(lookup, fs.ErrNotExist) || errors.Is(lookup, exec.ErrNotFound))
	if err == nil || !lacksProgram && !fresh.Optional { // the error of a required plugin refuses the reload
		return nil
	}
	used := p.unchanged(fresh)
	switch {
	case used == nil, used.Optional && !used.works(): // it may never have been loaded
		return nil
	case lacksProgram: // a package upgrade may be replacing it
		fresh.source.Log.Warn("The plugin is kept, and will read its files when it can", "error", err)
	default:
		p.noteBroken(fresh.Name, err)
	}
	return used
}

// protectsWorking reports whether the failure of an optional plugin must fail the reload, because a placeholder would
// take a working version out of service. If that version can stay, the next attempt keeps it.
func (p *Plugins) protectsWorking(fresh *Plugin, failure error) bool {
	works := func(used *Plugin) bool {
		isRenamed := used.Runtime == fresh.Runtime && used.Location == fresh.Location
		return (used.Name == fresh.Name || isRenamed) && used.works()
	}
	switch {
	case !slices.ContainsFunc(p.InUse(), works):
		return false
	case fresh.isSupervised() && outage.Is(failure): // it may come back by itself
		return false
	case p.unchanged(fresh) != nil:
		p.noteBroken(fresh.Name, failure)
		return true
	}
	// The entry has changed. A program or an address may be set up after the reload, and is tried again.
	return !fresh.isSupervised()
}

// works reports whether the plugin has an open driver that is not a placeholder, and is not down.
func (p *Plugin) works() bool {
	state := p.Status().State
	return state == artefact.Running || state == artefact.Failing
}

// isSupervised reports whether the plugin runs outside the server.
func (p *Plugin) isSupervised() bool { return p.Runtime == addressRuntime || p.Runtime == "process" }
