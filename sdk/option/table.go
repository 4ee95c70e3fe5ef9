package option

import "strings"

// Table is the description of a block: its options, in the order in which they
// are documented. A Table is immutable and safe for concurrent use once built.
//
// A nil or zero Table describes a block without options.
type Table struct {
	options []*Option
	byName  map[string]*Option
	unknown unknownRule
	rules   []func(n *Node, s *Settings)

	preflight func(s *Settings) error // may be nil
}

// unknownRule says how a table treats an unknown field.
type unknownRule struct {
	text   string
	strict bool // also reported when the field was used as a variable
	ignore bool
}

// NewTable returns a table of rows. It panics if two rows share a name, which is a programming error that any test
// finds.
func NewTable(rows ...Row) *Table {
	t := &Table{
		byName:  make(map[string]*Option, len(rows)),
		unknown: unknownRule{text: `unknown field "{key}"`},
	}
	for _, row := range rows {
		o := row.option()
		t.options = append(t.options, o)
		for _, name := range o.Names() {
			if t.byName[name] != nil {
				panic("option: " + name + " is described twice in one table")
			}
			t.byName[name] = o
		}
	}
	return t
}

// Unknown sets the error text for an unknown field. It may contain {key}. A suggestion is appended, if there is one.
func (t *Table) Unknown(text string) *Table {
	t.unknown.text = text
	return t
}

// Strict reports unknown fields also when they were used as variables.
func (t *Table) Strict() *Table {
	t.unknown.strict = true
	return t
}

// IgnoreUnknown makes the table ignore unknown fields.
func (t *Table) IgnoreUnknown() *Table {
	t.unknown.ignore = true
	return t
}

// Check adds a rule that involves several options. It runs if each option is valid by itself, and reports what is
// wrong on the block's node.
func (t *Table) Check(rule func(n *Node, s *Settings)) *Table {
	t.rules = append(t.rules, rule)
	return t
}

// orEmpty returns t, or a table without options if t was not made by NewTable.
func (t *Table) orEmpty() *Table {
	switch {
	case t == nil:
		return NewTable()
	case t.byName == nil && t.unknown.text == "":
		completed := *t
		completed.unknown.text = NewTable().unknown.text
		return &completed
	}
	return t
}

// Options returns the rows in the order of their description. The slice is the
// table's own and must not be changed.
func (t *Table) Options() []*Option { return t.orEmpty().options }

// Lookup returns the option that is called name, in any letter case, or nil.
func (t *Table) Lookup(name string) *Option { return t.orEmpty().byName[strings.ToLower(name)] }

// Read validates a block against the table and returns its settings, with defaults filled in. Errors go to the node's
// report, and options with errors keep their defaults. A node without a value is an empty block.
func (t *Table) Read(n *Node) *Settings {
	t = t.orEmpty()
	s := newSettings(t, n.Pos)
	if k := n.Kind(); k != Map && k != Invalid {
		n.Errorf("wrong type for %q: expected a block, got %s", n.Key, kindName(k))
		return s
	}
	s.written = n.Value
	known := len(n.Report().Errors)
	block := newScope(t, n)
	for _, field := range n.Fields() {
		field.scope = block
		o := t.Lookup(field.Key)
		if o == nil {
			if t.unknown.ignore || field.Referenced && !t.unknown.strict {
				continue
			}
			field.Errorf("%s%s%s", field.expand(t.unknown.text), block.remedy(field), block.knownOptions())
			continue
		}
		// Record the option even if its value is invalid, so that it is not also reported as missing.
		e := entry{value: o.Default, pos: field.Pos, set: true, invalid: true}
		block.guarded(field, s, func() {
			if v, ok := o.Read(field); ok {
				e.value = v
				e.invalid = false
			}
		})
		s.entries[o.Name] = e
	}
	for _, o := range t.options {
		if o.Required && !s.Has(o.Name) {
			n.Errorf("missing option %q", o.Name)
		}
	}
	if len(n.Report().Errors) == known {
		for _, rule := range t.rules {
			block.guarded(n, s, func() { rule(n, s) })
		}
	}
	return s
}
