package option

import (
	"reflect"
	"slices"
)

// Schema binds a table to a Go struct: each row names the struct field that receives its value. A Schema is immutable
// and safe for concurrent use once built.
//
// Throughout this file, P is a pointer to the struct. The compiler shares one instantiation among all pointer types,
// but would generate one for each struct type.
type Schema[P any] struct {
	table  *Table
	fields []Binding[P]
	keep   func(P) **Settings
	checks []func(p P, n *Node)
}

// Binding is one row of a [Schema]: an option and its struct field.
type Binding[P any] struct {
	desc  *Option
	store func(p P, value any)
	// load is nil for rows that only store.
	load func(p P) any
	// diff compares nested structs, nil for plain values.
	diff func(old, new P) []Difference
}

// Into binds an option to the struct field that at returns.
func Into[P, V any](o *Of[V], at func(P) *V) Binding[P] {
	b := Binding[P]{
		desc:  o.desc,
		store: func(p P, value any) { *at(p), _ = value.(V) },
		load:  func(p P) any { return *at(p) },
	}
	if o.nested != nil {
		b.diff = func(old, new P) []Difference { return o.nested(*at(old), *at(new)) }
	}
	return b
}

// Through binds an option that has no struct field of its own. store writes its value to other fields, which earlier
// rows may have set and later rows may overwrite.
func Through[P, V any](o *Of[V], store func(P, V)) Binding[P] {
	return Binding[P]{desc: o.desc, store: func(p P, value any) {
		if v, ok := value.(V); ok {
			store(p, v)
		}
	}}
}

// Refuse marks a struct field that several options set as one that a reload cannot change. name is printed in the
// reload error.
func Refuse[P, V any](name string, at func(P) *V) Binding[P] {
	return Binding[P]{
		desc: &Option{Name: name, Reload: Reload{Refused: name}},
		load: func(p P) any { return *at(p) },
	}
}

// Within binds rows to a nested struct, which at returns, so that several blocks can share rows.
func Within[P, M any](at func(P) M, rows ...Binding[M]) []Binding[P] {
	bound := make([]Binding[P], len(rows))
	for i, row := range rows {
		bound[i] = Binding[P]{desc: row.desc}
		if row.store != nil {
			bound[i].store = func(p P, value any) { row.store(at(p), value) }
		}
		if row.load != nil {
			bound[i].load = func(p P) any { return row.load(at(p)) }
		}
		if row.diff != nil {
			bound[i].diff = func(old, new P) []Difference { return row.diff(at(old), at(new)) }
		}
	}
	return bound
}

// NewSchema returns a schema of groups of rows. Values are stored in the order of
// the rows, whatever order the configuration has. Like [NewTable] it panics when
// two rows share a name.
func NewSchema[P any](groups ...[]Binding[P]) *Schema[P] {
	fields := slices.Concat(groups...)
	var rows []Row
	for _, f := range fields {
		if f.store != nil {
			rows = append(rows, f.desc)
		}
	}
	return &Schema[P]{table: NewTable(rows...), fields: fields}
}

// Keep names the struct field that receives the block's [Settings], which record what was written and where.
func (s *Schema[P]) Keep(at func(P) **Settings) *Schema[P] {
	s.keep = at
	return s
}

// Check adds a validation rule for the whole block. It runs after the struct is filled, and reports errors on the
// block's node.
func (s *Schema[P]) Check(rule func(p P, n *Node)) *Schema[P] {
	s.checks = append(s.checks, rule)
	return s
}

// Unknown is [Table.Unknown].
func (s *Schema[P]) Unknown(text string) *Schema[P] {
	s.table.Unknown(text)
	return s
}

// Strict is [Table.Strict].
func (s *Schema[P]) Strict() *Schema[P] {
	s.table.Strict()
	return s
}

// IgnoreUnknown is [Table.IgnoreUnknown].
func (s *Schema[P]) IgnoreUnknown() *Schema[P] {
	s.table.IgnoreUnknown()
	return s
}

// Table returns the description without the bindings.
func (s *Schema[P]) Table() *Table { return s.table }

// New returns a struct that holds the defaults.
func (s *Schema[P]) New() P {
	p := reflect.New(reflect.TypeFor[P]().Elem()).Interface().(P)
	for _, f := range s.fields {
		if f.desc.Default != nil && f.store != nil {
			f.store(p, f.desc.Default)
		}
	}
	return p
}

// Read validates a block and returns it as a struct. Errors go to the node's report, and options with errors keep their
// defaults.
func (s *Schema[P]) Read(n *Node) P {
	settings := s.table.Read(n)
	p := s.New()
	for _, f := range s.fields {
		if e := settings.entries[f.desc.Name]; e.set && !e.invalid && f.store != nil {
			f.store(p, e.value)
		}
	}
	if s.keep != nil {
		*s.keep(p) = settings
	}
	for _, check := range s.checks {
		check(p, n)
	}
	return p
}

// Set validates a value from outside the file, such as a flag, and stores it in the field bound to o. It ignores a zero
// value if o has ZeroIsDefault. It returns the validation errors.
func (s *Schema[P]) Set(p P, o *Option, v *Value) error {
	report := new(Report)
	value, ok := o.check(NewNode(o.Name, Position{}, v, report))
	if !ok {
		return report.Err()
	}
	if o.ZeroIsDefault && isZero(value) {
		return nil
	}
	for _, f := range s.fields {
		if f.desc == o && f.store != nil {
			f.store(p, value)
		}
	}
	return nil
}

// Struct returns an option that holds a block read into a struct; nil when absent.
func Struct[P any](name string, schema *Schema[P]) *Of[P] {
	return newStruct(name, TypeBlock, schema, func(o *Option, n *Node) (none P) {
		o.wrongType(n, "a block")
		return none
	})
}

// StructOr returns an option that holds either a block, which is read into a struct, or another kind of value, which
// parse reads. typ names both forms on the reference page.
func StructOr[P any](name string, typ Type, schema *Schema[P], parse func(n *Node) P) *Of[P] {
	return newStruct(name, typ, schema, func(_ *Option, n *Node) P { return parse(n) })
}

func newStruct[P any](name string, typ Type, schema *Schema[P], other func(o *Option, n *Node) P) *Of[P] {
	of := newOf(name, typ, Map, func(o *Option, n *Node) P {
		if n.Kind() != Map {
			return other(o, n)
		}
		return schema.Read(n)
	})
	of.desc.Table = schema.table
	of.desc.show = func(value any) string {
		if p, _ := value.(P); !isZero(p) {
			return schema.Show(p)
		}
		return "{}"
	}
	of.nested = func(old, new P) []Difference {
		if of.desc.Reload.Flat {
			old = schema.orEmpty(old)
			new = schema.orEmpty(new)
		}
		return schema.diffBlocks(old, new)
	}
	return of
}

// orEmpty returns p, or a struct with the defaults if p is nil.
func (s *Schema[P]) orEmpty(p P) P {
	if isZero(p) {
		return s.New()
	}
	return p
}

// List reads a list of blocks. It calls notBlock to report each element that is not a block.
func (s *Schema[P]) List(n *Node, notBlock func(item *Node)) []P {
	list := make([]P, 0, len(n.Items()))
	for _, item := range n.Items() {
		if item.Kind() != Map {
			notBlock(item)
			continue
		}
		list = append(list, s.Read(item))
	}
	return list
}

// Each calls visit with each option that is bound to a struct field, and that field's value.
func (s *Schema[P]) Each(p P, visit func(o *Option, value any)) {
	for _, f := range s.fields {
		if f.load != nil && f.store != nil {
			visit(f.desc, f.load(p))
		}
	}
}

// Show renders the options whose values are not zero, with secrets redacted.
func (s *Schema[P]) Show(p P) string {
	shown := newSettings(s.table, Position{})
	s.Each(p, func(o *Option, value any) { shown.entries[o.Name] = entry{value: value} })
	return shown.text()
}
