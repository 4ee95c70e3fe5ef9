package option

import "reflect"

// Type is an option's type, as the reference page names it.
type Type string

// The types options can have. An option made by [Custom] names its own.
const (
	TypeText       Type = "string"
	TypeSwitch     Type = "boolean"
	TypeNumber     Type = "integer"
	TypeDuration   Type = "duration"
	TypeSeconds    Type = "seconds"
	TypeSize       Type = "size"
	TypeAddress    Type = "address"
	TypeTexts      Type = "list of strings"
	TypeTextOrList Type = "string or list of strings"
	TypeTextMap    Type = "map of strings"
	TypeSwitchMap  Type = "map of booleans"
	TypeBlock      Type = "block"
	TypeBlocks     Type = "list of blocks"
)

// Option describes one option: pure data, the same for the broker's own options
// and for a driver's settings. It is made by the constructors of this package
// and must not be changed once it is part of a [Table].
type Option struct {
	Name    string
	Aliases []string
	Type    Type
	// Default is the value when nothing is written, nil when there is none.
	Default any
	// ZeroIsDefault makes a value of 0 or "" select the default.
	ZeroIsDefault bool
	// Unit is the unit of a number ("bytes", "messages"), or empty.
	Unit string
	// Secret values are never printed.
	Secret bool
	// Required options must be written.
	Required bool
	Doc      string
	// Deprecated, when not empty, is the warning given when the option is used.
	Deprecated string
	Reload     Reload
	Flag       Flag
	// Feature names the optional broker feature that the option belongs to, or is empty.
	Feature string
	// Table describes the fields of a block or of each block of a list.
	Table *Table

	// custom means that Type is only a label, and does not determine which values are valid.
	custom bool
	// wrongTypeText, if not empty, replaces the standard error for a value of the wrong type.
	wrongTypeText string
	// kind is the kind of value that a flag's text becomes.
	kind  Kind
	read  func(n *Node) any
	lines func(old, new any) []string
	show  func(value any) string
}

// Reload describes how a configuration reload treats a changed option. With the zero Reload, the change is applied
// without a log line.
type Reload struct {
	// Refused, if not empty, makes a reload fail if the option has changed. It is the option's name in that error.
	Refused string
	// Line is the log line printed after a change, with at most one %v for the
	// new value.
	Line string
	// Prefix, on a block, precedes the names of the block's options in reload errors.
	Prefix string
	// Presence, on a block, makes a reload fail if the block was added or removed. It is the block's name in that
	// error.
	Presence string
	// Always marks an option that can be reloaded even inside a block with Refused.
	Always bool
	// Flat, on a block, makes an absent block equal to an empty one.
	Flat bool
}

// Flag is the command-line form of an option. The zero Flag means none.
type Flag struct {
	// Names are the flag's names without dashes, the preferred one first.
	Names []string
	// Value is the placeholder in the usage text; empty for boolean flags.
	Value string
	// Group is the heading in the usage text.
	Group string
}

// Row is one row of a [Table]: an [*Option] or an [*Of].
type Row interface{ option() *Option }

func (o *Option) option() *Option { return o }

// Names returns the option's name and its aliases.
func (o *Option) Names() []string { return append([]string{o.Name}, o.Aliases...) }

// Read checks the node's value and returns it in the option's Go type. ok is
// false when an error was reported.
func (o *Option) Read(n *Node) (value any, ok bool) {
	if o.Deprecated != "" {
		n.Misuse("%s", o.Deprecated)
	}
	value, ok = o.check(n)
	if ok && o.ZeroIsDefault && isZero(value) {
		value = o.Default
	}
	return value, ok
}

// check is Read without the deprecation warning and without replacing zero by the default.
func (o *Option) check(n *Node) (value any, ok bool) {
	before := n.errorCount()
	value = o.read(n)
	if o.Secret {
		n.redactErrors(before)
	}
	return value, n.errorCount() == before
}

// FlagKind returns the kind of value that the option's flag is parsed as: Bool, Int or String.
func (o *Option) FlagKind() Kind { return o.kind }

// wrongType reports an error because the node's value has the wrong type.
func (o *Option) wrongType(n *Node, expected string) {
	switch {
	case o.wrongTypeText != "":
		n.Errorf("%s", n.expand(o.wrongTypeText))
	case o.Secret:
		n.Errorf("wrong type for %q: expected %s, got %s", n.Key, expected, kindName(n.Kind()))
	default:
		got := kindName(n.Kind())
		if k := n.Kind(); k != List && k != Map && k != Invalid {
			got += " (" + visible(n.String()) + ")"
		}
		if n.Kind() == Bool && o.Type == TypeText {
			got += "; put words such as yes, no, on and off in quotes"
		}
		n.Errorf("wrong type for %q: expected %s, got %s", n.Key, expected, got)
	}
}

func isZero(value any) bool {
	v := reflect.ValueOf(value)
	return !v.IsValid() || v.IsZero()
}

// Of is an [Option] with values of type V. Its builder methods fill in the description and return the receiver, so that
// calls can be chained. It is also a typed handle: [Of.Get] reads the option from [Settings] without repeating its
// name.
type Of[V any] struct {
	desc   *Option
	normal func(v V) V
	checks []func(n *Node, v V)
	// nested compares two blocks option by option, nil for plain values.
	nested func(old, new V) []Difference
}

// newOf returns an option whose values are parsed by parse. If parse reports an error on the node, its result is
// ignored.
func newOf[V any](name string, typ Type, kind Kind, parse func(o *Option, n *Node) V) *Of[V] {
	of := &Of[V]{desc: &Option{Name: name, Type: typ, kind: kind}}
	of.desc.read = func(n *Node) any {
		before := n.errorCount()
		n = of.desc.resolved(n)
		v := parse(of.desc, n)
		of.desc.blameVariable(n, before)
		if of.normal != nil && n.errorCount() == before {
			v = of.normal(v)
		}
		for _, check := range of.checks {
			if n.errorCount() == before {
				check(n, v)
			}
		}
		return v
	}
	return of
}

// Custom returns an option with its own parser. typ names the type on the reference page. parse reads a node and
// reports any errors on it.
func Custom[V any](name string, typ Type, parse func(n *Node) V) *Of[V] {
	of := newOf(name, typ, String, func(_ *Option, n *Node) V { return parse(n) })
	of.desc.custom = true
	return of
}

func (o *Of[V]) option() *Option { return o.desc }

// Alias adds other names of the option.
func (o *Of[V]) Alias(names ...string) *Of[V] {
	o.desc.Aliases = append(o.desc.Aliases, names...)
	return o
}

// Doc sets the description: one or more sentences for an operator.
func (o *Of[V]) Doc(text string) *Of[V] {
	o.desc.Doc = text
	return o
}

// Default sets the value used when the option is absent.
func (o *Of[V]) Default(v V) *Of[V] {
	o.desc.Default = v
	return o
}

// Fallback sets the value used when the option is absent, zero or empty.
func (o *Of[V]) Fallback(v V) *Of[V] {
	o.desc.Default = v
	o.desc.ZeroIsDefault = true
	return o
}

// Unit names the unit of a number.
func (o *Of[V]) Unit(unit string) *Of[V] {
	o.desc.Unit = unit
	return o
}

// Secret marks a value that must never be printed.
func (o *Of[V]) Secret() *Of[V] {
	o.desc.Secret = true
	return o
}

// ShowAs sets the function that formats the value wherever it is printed. Use it if only part of a value is secret.
func (o *Of[V]) ShowAs(text func(v V) string) *Of[V] {
	o.desc.show = func(value any) string {
		v, _ := value.(V)
		return text(v)
	}
	return o
}

// Required makes the absence of the option an error.
func (o *Of[V]) Required() *Of[V] {
	o.desc.Required = true
	return o
}

// Deprecated sets the warning given when the option is used.
func (o *Of[V]) Deprecated(reason string) *Of[V] {
	o.desc.Deprecated = reason
	return o
}

// Refused marks an option that a reload cannot change. name is printed in the reload error.
func (o *Of[V]) Refused(name string) *Of[V] {
	o.desc.Reload.Refused = name
	return o
}

// RefusedWithin sets the prefix of the block's options in reload errors.
func (o *Of[V]) RefusedWithin(prefix string) *Of[V] {
	o.desc.Reload.Prefix = prefix
	return o
}

// Permanent marks a block that a reload cannot add or remove. name is printed in the reload error.
func (o *Of[V]) Permanent(name string) *Of[V] {
	o.desc.Reload.Presence = name
	return o
}

// Flat makes an absent block equal to an empty one on reload.
func (o *Of[V]) Flat() *Of[V] {
	o.desc.Reload.Flat = true
	return o
}

// AlwaysReloads marks an option that can be reloaded even inside a block marked with [Of.Refused].
func (o *Of[V]) AlwaysReloads() *Of[V] {
	o.desc.Reload.Always = true
	return o
}

// Reloaded sets the log line printed when a reload changed the option, with at
// most one %v for the new value.
func (o *Of[V]) Reloaded(line string) *Of[V] {
	o.desc.Reload.Line = line
	return o
}

// ReloadedAs sets a function that returns the log line for a reload that changed the option.
func (o *Of[V]) ReloadedAs(line func(v V) string) *Of[V] {
	return o.ReloadedBy(func(_, v V) []string { return []string{line(v)} })
}

// ReloadedBy sets a function that returns the log lines for a reload that changed the option.
func (o *Of[V]) ReloadedBy(lines func(old, new V) []string) *Of[V] {
	o.desc.lines = func(old, new any) []string { return lines(old.(V), new.(V)) }
	return o
}

// Flag gives the option a command-line form. value is the placeholder in the
// usage text, empty for boolean options.
func (o *Of[V]) Flag(group, value string, names ...string) *Of[V] {
	o.desc.Flag = Flag{Names: names, Value: value, Group: group}
	return o
}

// Feature names the part of the broker the option belongs to.
func (o *Of[V]) Feature(name string) *Of[V] {
	o.desc.Feature = name
	return o
}

// Otherwise sets the text reported for a value of the wrong type. It may hold
// {key}, {type} and {value}.
func (o *Of[V]) Otherwise(text string) *Of[V] {
	o.desc.wrongTypeText = text
	return o
}

// Normal sets a function that normalizes a value before the rules of [Of.Check] run.
func (o *Of[V]) Normal(form func(v V) V) *Of[V] {
	o.normal = form
	return o
}

// Check adds a validation rule, which runs on values of the right type and reports errors on the node.
func (o *Of[V]) Check(rule func(n *Node, v V)) *Of[V] {
	o.checks = append(o.checks, rule)
	return o
}

// Fields describes the fields of a [Custom] option that is a block or contains blocks.
func (o *Of[V]) Fields(t *Table) *Of[V] {
	o.desc.Table = t
	return o
}

// Get returns the option's value in s, its default when it was not written, and
// the zero V when it has none. s must come from a table that holds the option.
// Nil settings, such as those of a block that was not written, yield the default.
func (o *Of[V]) Get(s *Settings) V {
	if s == nil {
		v, _ := o.desc.Default.(V)
		return v
	}
	v, _ := s.entry(o.desc.Name).value.(V)
	return v
}
