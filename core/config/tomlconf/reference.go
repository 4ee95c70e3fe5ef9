package tomlconf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// text returns the value of a string that is written in t: what it refers to, if
// it is a reference, else the string with an escaped dollar sign unescaped.
func (b *builder) text(t *table, s string, pos option.Position) (*option.Value, error) {
	name := strings.TrimLeft(s, "$")
	switch dollars := len(s) - len(name); {
	case dollars == 0, !isName(name):
	case dollars == 1 && b.document != nil:
		return syntax.Reference(name, pos), nil
	case dollars == 1:
		return b.resolve(t, name, pos)
	default:
		s = s[1:]
	}
	value := &option.Value{Kind: option.String, Pos: pos, Text: s}
	if r := syntax.InvisibleEdge(s); r != 0 && strings.ContainsRune(b.lines.text, r) { // otherwise it was escaped
		value.Invisible = r
	}
	value, err := b.world.expansion.Expand(value, b.world.files, t.refer)
	if err != nil {
		return nil, &Error{Pos: pos, Err: err}
	}
	return value, nil
}

// isName reports whether a dollar sign and s are a reference. Subjects such as
// $JS.API.INFO, bcrypt hashes and the $1 of a mapping are not.
func isName(s string) bool {
	if s == "" || strings.IndexByte(bareKey, s[0]) < 0 || s[0] == '-' || '0' <= s[0] && s[0] <= '9' {
		return false
	}
	return strings.Trim(s, bareKey) == ""
}

// refer returns the value of a key written earlier, in t or in a table around it. A table does not see itself, as it
// is not complete.
func (t *table) refer(name string) (*option.Value, bool) {
	from := ""
	for ; t != nil; t = t.parent {
		if name != from {
			if value, ok := t.scope.Refer(name); ok {
				return value, true
			}
		}
		from = t.key
	}
	return nil, false
}

// resolve returns what name refers to in t: a key, or else an environment variable.
func (b *builder) resolve(t *table, name string, pos option.Position) (*option.Value, error) {
	if value, ok := t.refer(name); ok {
		taken := snapshot(value, pos)
		if taken.Kind == option.String && taken.Text == "" && taken.Variable == nil { // a refusal has to name it
			taken.Variable = &option.Variable{Name: name}
		}
		return taken, nil
	}
	if b.world.env != nil {
		if text, ok := b.world.env(name); ok {
			return conf.ParseLiteral(name, text, b.world.env, pos), nil
		}
	}
	return nil, &Error{Pos: pos, Err: fmt.Errorf("$%s %w (write \"$$%s\" for the text itself)", name, ErrUndefined, name)}
}

// snapshot returns a copy of value as it is now, since keys may be added to a
// table later. The copy stands at pos, what it contains where it was written.
func snapshot(value *option.Value, pos option.Position) *option.Value {
	taken := *value
	taken.Pos = pos
	taken.List = slices.Clone(value.List)
	for i, element := range taken.List {
		taken.List[i] = snapshot(element, element.Pos)
	}
	taken.Fields = slices.Clone(value.Fields)
	for i, field := range taken.Fields {
		taken.Fields[i].Value = snapshot(field.Value, field.Value.Pos)
	}
	return &taken
}
