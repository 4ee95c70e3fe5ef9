package conf

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// openScope begins a map at pos, inside those being read.
func (p *parser) openScope(pos option.Position) *syntax.Scope {
	s := syntax.NewScope(pos)
	p.scopes = append(p.scopes, s)
	return s
}

// closeScope ends the innermost map.
func (p *parser) closeScope() { p.scopes = p.scopes[:len(p.scopes)-1] }

// innermost returns the innermost map being read.
func (p *parser) innermost() *syntax.Scope { return p.scopes[len(p.scopes)-1] }

// resolve returns the value that a bare token refers to, the token being a
// dollar sign and name: a field of the innermost map that has one by that name,
// else an environment variable. pos becomes its position.
func (p *parser) resolve(name string, pos option.Position) (*option.Value, error) {
	if strings.HasPrefix(name, "2a$") { // a bcrypt hash
		return &option.Value{Kind: option.String, Pos: pos, Text: "$" + name}, nil
	}
	if p.document != nil {
		return syntax.Reference(name, pos), nil
	}
	if value, ok := p.refer(name); ok {
		here := *value
		here.Pos = pos
		if here.Kind == option.String && here.Text == "" && here.Variable == nil { // a refusal has to name the variable
			here.Variable = &option.Variable{Name: name}
		}
		if p.inEnvBlock() && here.Kind == option.Int && here.Variable == nil && here.Notation == 0 {
			return literal(name, strconv.FormatInt(here.Int, 10), &here, nil, pos), nil
		}
		return &here, nil
	}
	value, err := p.world.variable(name, pos, takesLiteralText(p.key))
	if p.inEnvBlock() && p.world.env != nil && (err != nil || value.Kind != option.String) {
		if text, defined := p.world.env(name); defined {
			return literal(name, text, value, err, pos), nil
		}
	}
	if err != nil {
		return nil, &ReferenceError{Pos: p.position(), Name: name, Err: err}
	}
	return value, nil
}

// isDefined reports whether $name would refer to something at this place of a file. It marks no key as used.
func (p *parser) isDefined(name string) bool {
	isFile := p.document == nil && p.world.env != nil && len(p.world.expanding) == 0
	if !isFile || !variableName.MatchString(name) {
		return false
	}
	_, isSet := p.world.env(name)
	return isSet || slices.ContainsFunc(p.scopes, func(s *syntax.Scope) bool { return s.Has(name) })
}

var variableName = regexp.MustCompile(`^[A-Za-z_][\w-]*$`)

// inEnvBlock reports whether a value in the environment of a plugin is being read. That is text, even if it looks like
// a number, or is no value of the language.
func (p *parser) inEnvBlock() bool {
	const minDepth = 3 // the plugin's entry, env, and the variable
	return len(p.path) >= minDepth && strings.EqualFold(p.path[len(p.path)-2], "env")
}

// refer returns the value of the field called name in the innermost map that has one.
func (p *parser) refer(name string) (*option.Value, bool) {
	for _, s := range slices.Backward(p.scopes) {
		if value, ok := s.Refer(name); ok {
			return value, true
		}
	}
	return nil, false
}

// parseExpanded reads a string with parse, and replaces its references.
func (p *parser) parseExpanded(
	parse func(option.Position) (*option.Value, error), pos option.Position,
) (*option.Value, error) {
	written, err := parse(pos)
	if err != nil {
		return nil, err
	}
	return p.expand(written)
}

// expand replaces the references in a string that was just read.
func (p *parser) expand(written *option.Value) (*option.Value, error) {
	value, err := p.world.expansion.Expand(written, p.world.files, p.refer)
	if err != nil {
		return nil, positioned(written.Pos, err)
	}
	return value, nil
}

// relocate returns a copy of value that stands at pos with everything in it.
func relocate(value *option.Value, pos option.Position) *option.Value {
	moved := *value
	moved.Pos = pos
	moved.List = slices.Clone(value.List)
	for i, element := range moved.List {
		moved.List[i] = relocate(element, pos)
	}
	moved.Fields = slices.Clone(value.Fields)
	for i, field := range moved.Fields {
		moved.Fields[i].Pos = pos
		moved.Fields[i].Value = relocate(field.Value, pos)
	}
	return &moved
}
