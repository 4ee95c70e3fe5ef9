package account

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// The accounts that exist without being configured.
const (
	Default = "$G"   // of users that name no account
	System  = "$SYS" // of events and administration
)

// Errors of Prepare.
var (
	// ErrNoName means that a definition has an empty name.
	ErrNoName = errors.New("account without a name")
	// ErrTwice means that two definitions have the same name.
	ErrTwice = errors.New("account is defined twice")
	// ErrSystemMissing means that the system account is not defined.
	ErrSystemMissing = errors.New("error resolving system account: account missing")
)

// Definitions are the configured accounts. [Default] needs no definition, nor does [System] when it is the system
// account.
type Definitions struct {
	Accounts []Definition
	// System names the system account, which may have been added by [Set.Define]; empty means [System].
	System string
	// NoSystem disables the system account.
	NoSystem bool
	// Cluster is the server's own, which mappings may name; empty for none.
	Cluster string
}

// Set holds the accounts of a broker, both configured and dynamic. All methods are safe for concurrent use.
type Set struct {
	current atomic.Pointer[roster]
	dynamic dynamicAccounts
}

// roster is one immutable state of a set.
type roster struct {
	byName  map[string]*Account
	system  *Account
	cluster string
}

// NewSet returns a set with the accounts that exist without being configured.
func NewSet() *Set {
	s := new(Set)
	s.current.Store(&roster{})
	c, err := s.Prepare(Definitions{})
	if err != nil {
		panic(err) // empty definitions are always valid
	}
	c.Commit()
	return s
}

// Lookup returns the account of that name; the empty name is [Default].
func (s *Set) Lookup(name string) (*Account, bool) {
	name = cmp.Or(name, Default)
	if a, ok := s.current.Load().byName[name]; ok {
		return a, true
	}
	return s.dynamic.lookup(name)
}

// IsConfigured reports whether the configuration defines an account, as opposed to [Set.Define].
func (s *Set) IsConfigured(name string) bool {
	return s.current.Load().byName[cmp.Or(name, Default)] != nil
}

// Default returns the account of users that name none.
func (s *Set) Default() *Account { return s.current.Load().byName[Default] }

// System returns the system account, nil if there is none.
func (s *Set) System() *Account { return s.current.Load().system }

// Accounts returns all accounts, ordered by name.
func (s *Set) Accounts() []*Account {
	all := slices.AppendSeq(s.dynamic.all(), maps.Values(s.current.Load().byName))
	slices.SortFunc(all, func(a, b *Account) int { return cmp.Compare(a.name, b.name) })
	return all
}

// Change is a prepared replacement of the configured accounts. It has no effect unless it is committed.
type Change struct {
	set         *Set
	next        *roster
	definitions map[*Account]*Definition
	removed     []*Account
}

// Prepare validates definitions and returns the change, without applying it. An account whose name stays keeps its
// object. Only one change may be pending at a time.
func (s *Set) Prepare(d Definitions) (*Change, error) {
	present := s.current.Load()
	c := &Change{
		set:         s,
		next:        &roster{byName: make(map[string]*Account, len(d.Accounts)+2), cluster: d.Cluster},
		definitions: make(map[*Account]*Definition, len(d.Accounts)+2),
	}
	for _, definition := range d.Accounts {
		if err := check(&definition); err != nil {
			return nil, err
		}
		if c.next.byName[definition.Name] != nil {
			return nil, fmt.Errorf("account %q: %w", definition.Name, ErrTwice)
		}
		if len(definition.Mappings) > 0 {
			definition.rules = mapping.NewRules(definition.Mappings, d.Cluster)
		}
		c.define(present, &definition)
	}
	c.defineIfMissing(present, Default)
	if !d.NoSystem {
		name := cmp.Or(d.System, System)
		if name == System {
			c.defineIfMissing(present, System)
		}
		c.next.system = c.next.byName[name]
		if c.next.system == nil {
			dynamic, ok := s.dynamic.lookup(name)
			if !ok {
				return nil, ErrSystemMissing
			}
			c.next.system = dynamic
		}
	}
	if err := c.exchange(d.Accounts); err != nil {
		return nil, err
	}
	for name, a := range present.byName {
		if c.next.byName[name] == nil {
			c.removed = append(c.removed, a)
		}
	}
	return c, nil
}

// exchange resolves the imports of the accounts, in the order of their definitions. The error joins those of package
// exchange.
func (c *Change) exchange(defined []Definition) error {
	parties := make([]*exchange.Party, 0, len(c.definitions))
	names := make(map[string]bool, len(defined))
	for _, d := range defined {
		names[d.Name] = true
		parties = append(parties, &exchange.Party{Name: d.Name, Exports: d.Exports, Imports: d.Imports})
	}
	for name := range c.next.byName {
		if !names[name] {
			parties = append(parties, &exchange.Party{Name: name})
		}
	}
	taken, refused := exchange.Resolve(parties)
	for a, d := range c.definitions {
		d.imports = taken[a.name]
	}
	return errors.Join(refused...)
}

func check(d *Definition) error {
	if d.Name == "" {
		return ErrNoName
	}
	if err := d.DefaultPermissions.Validate(); err != nil {
		return fmt.Errorf("default permissions of account %q: %w", d.Name, err)
	}
	return nil
}

func (c *Change) define(present *roster, d *Definition) {
	a := present.byName[d.Name]
	if a == nil {
		a, _ = c.set.dynamic.lookup(d.Name)
	}
	if a == nil {
		a = newAccount(d)
	}
	c.next.byName[d.Name] = a
	c.definitions[a] = d
}

func (c *Change) defineIfMissing(present *roster, name string) {
	if c.next.byName[name] == nil {
		c.define(present, &Definition{Name: name, Limits: Unlimited()})
	}
}

// Removed returns the accounts that the change removes; Commit may add to them. The caller closes their connections.
func (c *Change) Removed() []*Account { return c.removed }

// Commit applies the change. It cannot fail. Configured accounts replace dynamic ones of the same name, and the imports
// of the other dynamic accounts follow the new exports.
func (c *Change) Commit() {
	r := &c.set.dynamic
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, a := range c.next.byName {
		if replaced := r.removeLocked(name); replaced != nil && replaced != a { // defined since Prepare
			c.removed = append(c.removed, replaced)
		}
	}
	for a, d := range c.definitions {
		a.definition.Store(d)
	}
	previous := c.set.current.Swap(c.next)
	r.followLocked(previous, c.next)
}
