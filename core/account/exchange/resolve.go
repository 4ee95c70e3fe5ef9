package exchange

import (
	"github.com/trellismq/trellis/core/subject"
)

// Party is one account with its exports and imports.
type Party struct {
	Name    string
	Exports []*Export
	Imports []*Import
}

// Stream is an imported stream.
type Stream struct {
	*Import
	*Rewriting
}

// Service is an imported service.
type Service struct {
	*Import
	*Rewriting
	Export *Export
}

// Imports are the resolved imports of one account. They are immutable; nil means none.
type Imports struct {
	Streams  []*Stream
	Services []*Service
}

// Resolve checks the imports of all parties against their exports, in the given order. It returns the resolved imports
// by account, and the refusals as *ExportError, *ImportError and *DuplicateError values.
func Resolve(parties []*Party) (map[string]*Imports, []error) {
	return ResolveAmong(parties, noOthers{})
}

// Others are the accounts outside those being resolved.
type Others interface {
	// Party returns an account, nil when there is none of that name.
	Party(name string) *Party
	// Taken returns an account's resolved imports, or nil.
	Taken(name string) *Imports
}

type noOthers struct{}

func (noOthers) Party(string) *Party   { return nil }
func (noOthers) Taken(string) *Imports { return nil }

// ResolveAmong is like Resolve for a subset of the accounts. The others stay unchanged.
func ResolveAmong(parties []*Party, others Others) (map[string]*Imports, []error) {
	r := &resolver{others: others, parties: make(map[string]*Party, len(parties)), taken: make(map[string]*Imports)}
	for _, p := range parties {
		r.parties[p.Name] = p
	}
	for _, p := range parties {
		for _, e := range p.Exports {
			if err := e.check(p.Name); err != nil {
				r.refuse(err)
			}
		}
	}
	for _, p := range parties {
		for _, i := range p.Imports {
			r.take(p, i)
		}
	}
	return r.taken, r.errors
}

type resolver struct {
	others  Others
	parties map[string]*Party
	taken   map[string]*Imports
	errors  []error
}

func (r *resolver) party(name string) *Party {
	if p := r.parties[name]; p != nil {
		return p
	}
	return r.others.Party(name)
}

func (r *resolver) takenBy(name string) *Imports {
	if r.parties[name] != nil {
		return r.taken[name]
	}
	return r.others.Taken(name)
}

func (r *resolver) refuse(err error) { r.errors = append(r.errors, err) }

func (r *resolver) take(importer *Party, i *Import) {
	imports := r.taken[importer.Name]
	if imports == nil {
		imports = &Imports{}
	}
	if err := r.add(imports, importer.Name, i); err != nil {
		if !i.Automatic {
			r.refuse(err)
		}
		return
	}
	r.taken[importer.Name] = imports
}

func (r *resolver) add(imports *Imports, importer string, i *Import) error {
	refused := func(err error) error { return &ImportError{Account: importer, Import: i, Err: err} }
	exporter := r.party(i.Account)
	if exporter == nil {
		return refused(ErrMissingAccount)
	}
	export := exporter.offer(importer, i)
	switch {
	case export == nil:
		return refused(ErrNotAuthorized)
	case i.Kind == Streams && subject.HasWildcard(i.Prefix):
		return refused(ErrPrefix)
	}
	w, err := i.rewriting()
	if err != nil {
		return refused(err)
	}
	if i.Account != importer {
		if err := r.cycle(i.Kind, importer, i.Account, i.Subject, 0); err != nil {
			return refused(err)
		}
	}
	if i.Kind == Services {
		for _, s := range imports.Services {
			if s.Account == i.Account && s.local() == i.local() {
				return &DuplicateError{Local: i.local(), First: s.Import}
			}
		}
		imports.Services = append(imports.Services, &Service{Import: i, Rewriting: w, Export: export})
		return nil
	}
	for _, s := range imports.Streams {
		if s.Account == i.Account && s.Subject == i.Subject {
			return refused(ErrExists)
		}
	}
	imports.Streams = append(imports.Streams, &Stream{Import: i, Rewriting: w})
	return nil
}

// offer returns the export that authorizes an import, or nil. An export of exactly that subject takes precedence.
func (p *Party) offer(importer string, i *Import) *Export {
	var covering *Export
	for _, e := range p.Exports {
		switch {
		case e.Kind != i.Kind:
		case e.Subject == i.Subject:
			if e.allows(importer, i) {
				return e
			}
			return nil
		case covering == nil && subject.SubsetOf(i.Subject, e.Subject) && e.allows(importer, i):
			covering = e
		}
	}
	return covering
}

// maxHops limits the search for a cycle.
const maxHops = 1024

// cycle follows the chain of imports for a subject, and returns ErrCycle if it leads back to the importer.
func (r *resolver) cycle(kind Kind, importer, at, name string, hops int) error {
	if hops > maxHops {
		return ErrCycleDepth
	}
	for _, next := range r.takenBy(at).hops(kind) {
		if next.account == at || !subject.Intersects(next.local, name) {
			continue
		}
		if next.account == importer {
			return ErrCycle
		}
		if err := r.cycle(kind, importer, next.account, next.remote, hops+1); err != nil {
			return err
		}
	}
	return nil
}

type hop struct{ account, local, remote string }

func (i *Imports) hops(kind Kind) []hop {
	if i == nil {
		return nil
	}
	var hops []hop
	if kind == Services {
		for _, s := range i.Services {
			hops = append(hops, hop{s.Account, s.Local, s.Remote})
		}
		return hops
	}
	for _, s := range i.Streams {
		hops = append(hops, hop{s.Account, s.Local, s.Remote})
	}
	return hops
}
