package account

import (
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// dynamicAccounts are the accounts that were defined at run time, outside the configuration. They stay until the broker
// stops. The authenticator decides what happens to their users.
type dynamicAccounts struct {
	mu     sync.RWMutex
	byName map[string]*Account
	// importers maps an account's name, even an undefined one, to the accounts that import from it.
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
// definition is invalid, and nothing has changed.
func (s *Set) Define(definitions ...Definition) (affected []*Account, refused []error, err error) {
	for i := range definitions {
		if err := check(&definitions[i]); err != nil {
			return nil, nil, err
		}
	}
	cluster := s.current.Load().cluster
	r := &s.dynamic
	r.mu.Lock()
	defer r.mu.Unlock()
	next := make(map[string]*Definition, len(definitions))
	for _, d := range definitions {
		if len(d.Mappings) > 0 {
			d.rules = mapping.NewRules(d.Mappings, cluster)
		}
		next[d.Name] = &d
		r.indexImportsLocked(&d)
	}
	for _, d := range definitions {
		for name := range r.importers[d.Name] {
			if next[name] == nil {
				again := *r.byName[name].definition.Load()
				next[name] = &again
			}
		}
	}
	refused = r.exchangeLocked(next)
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

func (r *dynamicAccounts) putLocked(a *Account) {
	if r.byName == nil {
		r.byName = make(map[string]*Account)
	}
	r.byName[a.name] = a
}

// indexImportsLocked updates importers for a definition.
func (r *dynamicAccounts) indexImportsLocked(d *Definition) {
	if before := r.byName[d.Name]; before != nil {
		for _, i := range before.definition.Load().Imports {
			delete(r.importers[i.Account], d.Name)
		}
	}
	for _, i := range d.Imports {
		if i.Account == d.Name {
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

// exchangeLocked resolves the imports of next against all dynamic accounts.
func (r *dynamicAccounts) exchangeLocked(next map[string]*Definition) []error {
	parties := make([]*exchange.Party, 0, len(next))
	for _, d := range next {
		parties = append(parties, d.party())
	}
	// Sorting makes it deterministic which of two conflicting imports is refused.
	slices.SortFunc(parties, func(a, b *exchange.Party) int { return strings.Compare(a.Name, b.Name) })
	taken, refused := exchange.ResolveAmong(parties, dynamicOthers{r})
	for name, d := range next {
		d.imports = taken[name]
	}
	return refused
}

func (d *Definition) party() *exchange.Party {
	return &exchange.Party{Name: d.Name, Exports: d.Exports, Imports: d.Imports}
}

// dynamicOthers exposes the dynamic accounts to the resolver. The lock is held.
type dynamicOthers struct{ *dynamicAccounts }

// Party implements exchange.Others.
func (r dynamicOthers) Party(name string) *exchange.Party {
	if a := r.byName[name]; a != nil {
		return a.definition.Load().party()
	}
	return nil
}

// Taken implements exchange.Others.
func (r dynamicOthers) Taken(name string) *exchange.Imports {
	if a := r.byName[name]; a != nil {
		return a.definition.Load().imports
	}
	return nil
}
