package delivery

import "github.com/trellismq/trellis/core/account/exchange"

// imports lists an account's stream and service imports with their exporting accounts. It is immutable.
type imports struct {
	definition *exchange.Imports
	streams    []streamImport
	services   []serviceImport
}

type streamImport struct {
	*exchange.Stream
	exporter *Account
}

type serviceImport struct {
	*exchange.Service
	exporter *Account
}

// noImports is shared by the accounts that import nothing.
var noImports imports

// linkImportsLocked resolves the exporters of the account's current imports, and reports whether the imports changed.
func (d *Dispatcher) linkImportsLocked(a *Account) (changed bool, err error) {
	old, definition := a.imports.Load(), a.Imports()
	if old != nil && old.definition == definition {
		return false, nil
	}
	if definition == nil {
		a.unlistImports(old)
		a.imports.Store(&noImports)
		return old != nil, nil
	}
	linked := &imports{definition: definition}
	for _, s := range definition.Streams {
		exporter, err := d.accountLocked(s.Account)
		if err != nil {
			return false, err
		}
		linked.streams = append(linked.streams, streamImport{s, exporter})
	}
	for _, s := range definition.Services {
		exporter, err := d.accountLocked(s.Account)
		if err != nil {
			return false, err
		}
		linked.services = append(linked.services, serviceImport{s, exporter})
	}
	a.unlistImports(old)
	a.listImports(linked)
	a.imports.Store(linked)
	return true, nil
}

// RefreshAccounts applies the current imports and mappings of all accounts. It returns the accounts whose imports
// changed; the caller must call UpdateShadows on the subscriptions in them.
func (d *Dispatcher) RefreshAccounts() map[*Account]bool {
	d.relinkAccounts()
	d.changeGeneration(nil)
	d.mu.Lock()
	defer d.mu.Unlock()
	relinked := d.mu.relinked
	d.mu.relinked = make(map[*Account]bool)
	return relinked
}

func (d *Dispatcher) relinkAccounts() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range d.mu.accounts {
		changed, _ := d.linkImportsLocked(a) // a removed exporter is also gone from the imports
		if changed {
			d.mu.relinked[a] = true
			a.interest.Invalidate()
			a.refreshImplied()
		}
	}
}
