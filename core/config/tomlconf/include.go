package tomlconf

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// The keys that include files. Below the top level, include is an ordinary key, as in the settings of a plugin.
const (
	topLevelKey = "include"
	requiredKey = "include!"
	optionalKey = "include?"
)

func isDirective(key string, atRoot bool) bool {
	return key == requiredKey || key == optionalKey || atRoot && key == topLevelKey
}

func directiveKey(in syntax.Inclusion, atRoot bool) string {
	switch {
	case in.Optional:
		return optionalKey
	case atRoot:
		return topLevelKey
	}
	return requiredKey
}

// directive is one path of a key that includes files.
type directive struct {
	syntax.Inclusion
	pos option.Position
}

func (d directive) fail(err error) error {
	return &Error{Pos: d.pos, Err: fmt.Errorf("include %q: %w", d.Path, err)}
}

// directives reads the value of a key in t that includes files.
func (b *builder) directives(t *table, key string, raw any, at place) ([]directive, error) {
	names, err := b.value(t, raw, at, b.lines.position(at.offset))
	if err != nil {
		return nil, err
	}
	list := []*option.Value{names}
	if names.Kind == option.List {
		list = names.List
	}
	var all []directive
	for _, name := range list {
		if name.Kind != option.String {
			return nil, &Error{Pos: name.Pos, Err: ErrInclude}
		}
		all = append(all, directive{syntax.Inclusion{Path: name.Text, Optional: key == optionalKey}, name.Pos})
	}
	return all, nil
}

// include adds the fields of the files that a key of t names. As with any key that is written twice, the later one
// replaces the earlier.
func (b *builder) include(t *table, key string, at place) error {
	directives, err := b.directives(t, key, t.raw[key], at)
	if err != nil {
		return err
	}
	for _, d := range directives {
		if b.document != nil {
			t.scope.Add(d.Field(d.pos))
			continue
		}
		if !d.IsPlain() {
			t.scope.Value().OptionalInclude = true
		}
		roots, err := b.world.include(d.Inclusion)
		if err == nil {
			err = t.scope.Join(roots)
		}
		if err != nil {
			return d.fail(err)
		}
		for _, root := range roots {
			for _, field := range root.Fields {
				delete(t.tables, field.Key)
				delete(t.arrays, field.Key)
			}
		}
	}
	return nil
}

// includeElements returns an element for each file that a key names.
func (b *builder) includeElements(t *table, key string, raw any, at place) ([]*option.Value, error) {
	directives, err := b.directives(t, key, raw, at)
	if err != nil {
		return nil, err
	}
	var elements []*option.Value
	for _, d := range directives {
		if b.document != nil {
			elements = append(elements, d.Field(d.pos).Value)
			continue
		}
		roots, err := b.world.include(d.Inclusion)
		if err != nil {
			return nil, d.fail(err)
		}
		elements = append(elements, roots...)
	}
	return elements, nil
}

// withDirectives returns the fields of a map as TOML writes them: directives that follow each other share one key. It
// refuses a key that would occur twice.
func (f *formatter) withDirectives(m *option.Value, atRoot bool) ([]option.Field, error) {
	written := m.Fields
	if atRoot {
		written = plainIncludesFirst(written)
	}
	var fields []option.Field
	seen := make(map[string]bool, len(written))
	for _, field := range written {
		in, included := syntax.InclusionOf(field.Value)
		key := field.Key
		if included {
			key = directiveKey(in, atRoot)
		}
		continues := included && len(fields) > 0 && fields[len(fields)-1].Key == key
		switch {
		case !included && isDirective(key, atRoot):
			return nil, unwritable(field.Pos, fmt.Sprintf("the key %q", key))
		case continues:
		case seen[key]:
			return nil, unwritable(field.Pos, fmt.Sprintf("the duplicate key %q", key))
		case included:
			fields = append(fields, option.Field{Key: key, Pos: field.Pos, Value: &option.Value{Kind: option.List}})
		default:
			fields = append(fields, field)
		}
		seen[key] = true
		if included {
			paths, notes := fields[len(fields)-1].Value, f.document.Notes(field.Value)
			paths.List = append(paths.List, field.Value.List[0])
			f.directives[paths] = slices.Concat(f.directives[paths], notes.Before, remark(notes.Behind))
		}
	}
	return fields, nil
}

// plainIncludesFirst moves the directives to the front if each names exactly one file. Whether that changes the meaning
// can be checked. For the others it depends on files that may not exist yet.
func plainIncludesFirst(fields []option.Field) []option.Field {
	var includes, others []option.Field
	for _, field := range fields {
		in, included := syntax.InclusionOf(field.Value)
		switch {
		case !included:
			others = append(others, field)
		case in.IsPlain():
			includes = append(includes, field)
		default:
			return fields
		}
	}
	return append(includes, others...)
}
