package tomlconf

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// value returns a value that is written at a place in t and that the library
// decoded as raw. pos becomes its position.
func (b *builder) value(t *table, raw any, at place, pos option.Position) (*option.Value, error) {
	switch raw := raw.(type) {
	case string:
		return b.text(t, raw, pos)
	case bool:
		return &option.Value{Kind: option.Bool, Pos: pos, Bool: raw}, nil
	case int64:
		return &option.Value{Kind: option.Int, Pos: pos, Int: raw}, nil
	case float64:
		if math.IsInf(raw, 0) || math.IsNaN(raw) {
			return nil, &Error{Pos: pos, Err: ErrNotFinite}
		}
		return &option.Value{Kind: option.Float, Pos: pos, Float: raw}, nil
	case time.Time:
		return &option.Value{Kind: option.Time, Pos: pos, Time: absolute(raw)}, nil
	case []any:
		return list(b, t, raw, at, pos)
	case []map[string]any:
		return list(b, t, raw, at, pos)
	case map[string]any:
		return b.inlineTable(t, raw, at, pos)
	default:
		return nil, &Error{Pos: pos, Err: fmt.Errorf("unsupported value type %T", raw)}
	}
}

// list returns an array, of which the library knows two types.
func list[T any](b *builder, t *table, raw []T, at place, pos option.Position) (*option.Value, error) {
	if len(raw) != len(at.elements) {
		return nil, &Error{Pos: pos, Err: errUnexpected}
	}
	value := &option.Value{Kind: option.List, Pos: pos, List: make([]*option.Value, 0, len(raw))}
	b.end(value, at)
	for i, element := range raw {
		elements, err := b.elements(t, element, at.elements[i])
		if err != nil {
			return nil, err
		}
		value.EmptyInclude = value.EmptyInclude || len(elements) == 0
		value.List = append(value.List, elements...)
	}
	return value, nil
}

// elements returns one element of an array, or those that it includes if it is a table with only a directive.
func (b *builder) elements(t *table, raw any, at place) ([]*option.Value, error) {
	if inner, ok := raw.(map[string]any); ok && len(at.pairs) == 1 && len(at.pairs[0].path) == 1 {
		if key := at.pairs[0].path[0].name; isDirective(key, false) {
			return b.includeElements(t, key, inner[key], at.pairs[0].value)
		}
	}
	element, err := b.value(t, raw, at, b.lines.position(at.offset))
	return []*option.Value{element}, err
}

// inlineTable returns an inline table. Its keys can refer to each other.
func (b *builder) inlineTable(t *table, raw map[string]any, at place, pos option.Position) (*option.Value, error) {
	inner := newTable(pos, raw, t, "")
	b.end(inner.scope.Value(), at)
	for _, pair := range at.pairs {
		if err := b.set(inner, pair); err != nil {
			return nil, err
		}
	}
	return inner.scope.Value(), nil
}

// end notes where a value ends that can span lines.
func (b *builder) end(v *option.Value, at place) {
	if b.document != nil {
		b.document.End(v, b.lines.position(at.end).Line)
	}
}

// absolute returns a time without a zone as the same reading of a clock in UTC,
// so that it means the same on every machine.
func absolute(t time.Time) time.Time {
	if !strings.HasSuffix(t.Location().String(), "-local") {
		return t
	}
	year, month, day := t.Date()
	hour, minute, second := t.Clock()
	return time.Date(year, month, day, hour, minute, second, t.Nanosecond(), time.UTC)
}
