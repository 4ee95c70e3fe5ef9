package account

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// dynamicAccounts are the accounts that were defined at run time, outside the configuration. They stay until they are
// removed. The authenticator decides what happens to their users.
type dynamicAccounts struct {
	mu     sync.RWMutex // also held while the set's roster is replaced
	byName map[string]*Account
	// importers maps the name of a dynamic or undefined account to those that import from it.
	importers map[string]map[string]bool
}

func (r *dynamicAccounts) lookup(name string) (*Account, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	a, ok := r.byName[name]
	return a, ok
}

func (r *dynamicAccounts) all() []*Account {
	r.mu.RLock()
	defer r.mu.RUnlock()
	all := make([]*Account, 0, len(r.byName))
	for _, a := range r.byName {
		all = append(all, a)
	}
	return all
}

// Define adds or updates accounts that the configuration does not define. It returns all affected accounts, including
// their importers. An import that is not authorized, or whose exporter is missing, is left out and returned in refused
// as an error of package exchange; it takes effect once the exporter's definition allows it. A non-nil err means that a
// definition is invalid, and nothing has changed. The definition of a configured account has no effect.
func (s *Set) Define(definitions ...Definition) (affected []*Account, refused []error, err error) {
	for i := range definitions {
		if err := check(&definitions[i]); err != nil {
			return nil, nil, err
		}
	}
	r := &s.dynamic
	r.mu.Lock()
	defer r.mu.Unlock()
	configured := s.current.Load()
	next := make(map[string]*Definition, len(definitions))
	for _, d := range definitions {
		if configured.byName[d.Name] != nil {
			continue
		}
		if len(d.Mappings) > 0 {
			d.rules = mapping.NewRules(d.Mappings, configured.cluster)
		}
		next[d.Name] = &d
		r.unindexImportsLocked(d.Name)
		r.indexImportsLocked(&d, configured)
	}
	for _, d := range definitions {
		for name := range r.importers[d.Name] {
			if next[name] == nil {
				again := *r.byName[name].definition.Load()
				next[name] = &again
			}
		}
	}
	refused = r.exchangeLocked(next, configured)
	for name, d := range next {
		a := r.byName[name]
		if a == nil {
			a = newAccount(d)
			r.putLocked(a)
		} else {
			a.definition.Store(d)
		}
		affected = append(affected, a)
	}
	return affected, refused, nil
}

// Remove removes accounts that Define has added. It returns them, for the caller to close their connections, and the
// remaining accounts that have lost imports.
func (s *Set) Remove(names ...string) (removed, affected []*Account) {
	r := &s.dynamic
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		if a := r.removeLocked(name); a != nil {
			removed = append(removed, a)
		}
	}
	importers := make(map[string]bool)
	for _, a := range removed {
		maps.Copy(importers, r.importers[a.name])
	}
	return removed, r.resolveAgainLocked(importers, s.current.Load())
}

// HasImporters reports whether an account that Define has added imports from the named one, which is not configured.
func (s *Set) HasImporters(name string) bool {
	s.dynamic.mu.RLock()
	defer s.dynamic.mu.RUnlock()
	return len(s.dynamic.importers[name]) > 0
}

// removeLocked removes an account and returns it, or nil.
func (r *dynamicAccounts) removeLocked(name string) *Account {
	a := r.byName[name]
	r.unindexImportsLocked(name)
	delete(r.byName, name)
	return a
}

// followLocked resolves the imports from configured accounts again, after next has replaced previous.
func (r *dynamicAccounts) followLocked(previous, next *roster) {
	isConfigured := func(i *exchange.Import) bool {
		return previous.byName[i.Account] != nil || next.byName[i.Account] != nil
	}
	r.importers = nil
	importers := make(map[string]bool)
	for name, a := range r.byName {
		d := a.definition.Load()
		r.indexImportsLocked(d, next)
		if slices.ContainsFunc(d.Imports, isConfigured) {
			importers[name] = true
		}
	}
	r.resolveAgainLocked(importers, next)
}

// resolveAgainLocked resolves the imports of the named accounts again, and returns these.
func (r *dynamicAccounts) resolveAgainLocked(names map[string]bool, configured *roster) (affected []*Account) {
	next := make(map[string]*Definition, len(names))
	for name := range names {
		again := *r.byName[name].definition.Load()
		next[name] = &again
	}
	r.exchangeLocked(next, configured)
	for name, d := range next {
		r.byName[name].definition.Store(d)
		affected = append(affected, r.byName[name])
	}
	return affected
}

func (r *dynamicAccounts) putLocked(a *Account) {
	if r.byName == nil {
		r.byName = make(map[string]*Account)
	}
	r.byName[a.name] = a
}

// unindexImportsLocked takes an account's current imports out of importers.
func (r *dynamicAccounts) unindexImportsLocked(name string) {
	a := r.byName[name]
	if a == nil {
		return
	}
	for _, i := range a.definition.Load().Imports {
		delete(r.importers[i.Account], name)
		if len(r.importers[i.Account]) == 0 {
			delete(r.importers, i.Account)
		}
	}
}

// indexImportsLocked adds the imports of a definition to importers.
func (r *dynamicAccounts) indexImportsLocked(d *Definition, configured *roster) {
	for _, i := range d.Imports {
		if i.Account == d.Name || configured.byName[i.Account] != nil {
			continue
		}
		if r.importers == nil {
			r.importers = make(map[string]map[string]bool)
		}
		if r.importers[i.Account] == nil {
			r.importers[i.Account] = make(map[string]bool)
		}
		r.importers[i.Account][d.Name] = true
	}
}

// exchangeLocked resolves the imports of next against all accounts.
func (r *dynamicAccounts) exchangeLocked(next map[string]*Definition, configured *roster) []error {
	parties := make([]*exchange.Party, 0, len(next))
	for _, d := range next {
		parties = append(parties, d.party())
	}
	// Sorting makes it deterministic which of two conflicting imports is refused.
	slices.SortFunc(parties, func(a, b *exchange.Party) int { return strings.Compare(a.Name, b.Name) })
	taken, refused := exchange.ResolveAmong(parties, allAccounts{configured.byName, r.byName})
	for name, d := range next {
		d.imports = taken[name]
	}
	return refused
}

func (d *Definition) party() *exchange.Party {
	return &exchange.Party{Name: d.Name, Exports: d.Exports, Imports: d.Imports}
}

// allAccounts exposes the accounts of a set to the resolver. The lock of the dynamic ones is held.
type allAccounts struct{ configured, dynamic map[string]*Account }

// Party implements exchange.Others.
func (all allAccounts) Party(name string) *exchange.Party {
	if a := cmp.Or(all.configured[name], all.dynamic[name]); a != nil {
		return a.definition.Load().party()
	}
	return nil
}

// Taken implements exchange.Others.
func (all allAccounts) Taken(name string) *exchange.Imports {
	if a := cmp.Or(all.configured[name], all.dynamic[name]); a != nil {
		return a.definition.Load().imports
	}
	return nil
}
