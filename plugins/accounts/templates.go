package accounts

import (
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
)

// Template yields the accounts whose names match a pattern.
type Template struct {
	Name  string
	Match string
	// MaxAccounts is the number of live accounts at which a login may add no more.
	MaxAccounts int64
	// Define returns the complete definition for a name. It must not call the keeper.
	Define func(name string) (account.Definition, error)
}

// instances are the live accounts of templates. They are guarded by Keeper.mu.
type instances struct {
	templates []*liveTemplate
	byName    map[string]*instance
}

type liveTemplate struct {
	Template
	accounts int64
}

type instance struct {
	template *liveTemplate
	reported bool // Defined has returned for it
	idle     bool // the last sweep found it unused, and nobody has loaded it since
}

// templateOf returns the template that a name matches, or nil.
func (l *instances) templateOf(name string) *liveTemplate {
	for _, t := range l.templates {
		if accountname.Matches(t.Match, name) {
			return t
		}
	}
	return nil
}

// purpose says why an account is loaded.
type purpose uint8

const (
	forServer purpose = iota // stored data or another server needs it, so no limit applies
	forLogin
)

// instantiate makes the account of a template live. It reports false if the name matches no template.
func (k *Keeper) instantiate(name string, why purpose) (matched bool, err error) {
	k.mu.Lock()
	i, err := k.instanceLocked(name, why)
	if i == nil {
		k.mu.Unlock()
		return err != nil, err
	}
	i.idle = false
	reported := i.reported
	k.mu.Unlock()
	if !reported { // concurrent logins all report it, so that none goes on before its JetStream is enabled
		k.report(name)
		k.mu.Lock()
		i.reported = true
		k.mu.Unlock()
	}
	return true, nil
}

// instanceLocked returns a live account, and defines it if necessary. It returns nil if the name matches no template.
func (k *Keeper) instanceLocked(name string, why purpose) (*instance, error) {
	if i := k.live.byName[name]; i != nil {
		return i, nil
	}
	t := k.live.templateOf(name)
	if t == nil {
		return nil, nil
	}
	if why == forLogin && t.accounts >= t.MaxAccounts {
		return nil, outage.Mark(fmt.Errorf("template %q has reached its max_accounts of %d", t.Name, t.MaxAccounts))
	}
	d, err := t.Define(name)
	if err == nil {
		err = k.applyLocked([]account.Definition{d})
	}
	if err != nil {
		return nil, &auth.DocumentError{Account: name, Invalid: true, Err: err}
	}
	return k.addInstanceLocked(name, t), nil
}

func (k *Keeper) addInstanceLocked(name string, t *liveTemplate) *instance {
	if k.live.byName == nil {
		k.live.byName = make(map[string]*instance)
	}
	i := &instance{template: t}
	k.live.byName[name] = i
	t.accounts++
	k.scheduleSweepLocked()
	return i
}

// report calls Defined for accounts that have no description, with what the set now has of them.
func (k *Keeper) report(names ...string) {
	if k.Defined == nil {
		return
	}
	for _, name := range names {
		k.Defined(k.summary(name))
	}
}

func (k *Keeper) summary(name string) *auth.Account {
	summary := &auth.Account{Name: name}
	if a, found := k.set.Lookup(name); found {
		summary.Limits, summary.Streams = auth.AccountLimits(a.Limits()), a.Streams()
	}
	return summary
}

// SetTemplates replaces the templates, after the set has got the accounts of the same configuration. It defines the
// live accounts again, and removes those that no template yields any more, with their connections.
func (k *Keeper) SetTemplates(templates []Template) {
	k.mu.Lock()
	names := slices.Collect(maps.Keys(k.live.byName))
	k.live.byName, k.live.templates = nil, nil
	for _, t := range templates {
		k.live.templates = append(k.live.templates, &liveTemplate{Template: t})
	}
	for name, e := range k.known { // the configuration takes precedence over a resolver
		if k.set.IsConfigured(name) || k.live.templateOf(name) != nil {
			k.stopLocked(e)
			k.setWithdrawnLocked(name, false)
			delete(k.known, name)
			names = append(names, name)
		}
	}
	k.redefineLocked(names)
	k.mu.Unlock()
	k.report(names...)
}

// redefineLocked gives accounts the definitions of the current templates, or removes them.
func (k *Keeper) redefineLocked(names []string) {
	var definitions []account.Definition
	var gone []string
	for _, name := range names {
		t := k.live.templateOf(name)
		if t == nil || k.set.IsConfigured(name) {
			gone = append(gone, name)
			continue
		}
		d, err := t.Define(name)
		if err != nil {
			k.log.Errorf("Account [%s] is removed: %v", name, err)
			gone = append(gone, name)
			continue
		}
		definitions = append(definitions, d)
		k.addInstanceLocked(name, t)
	}
	if err := k.applyLocked(definitions); err != nil {
		k.log.Errorf("Error applying the account templates: %v", err)
	}
	k.removeLocked(gone)
}

// removeLocked takes accounts out of the set and the broker.
func (k *Keeper) removeLocked(names []string) {
	removed, affected := k.set.Remove(names...)
	if b := k.broker.Load(); b != nil {
		b.Retire(removed)
		b.Redefine(affected)
	}
}
