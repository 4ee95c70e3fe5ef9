//go:build integration

package slips

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A value is a string, a Boolean, a number, a variable, a list or a block.
type (
	variable string // of the environment, without quotes
	list     []any
	block    []field
)

type field struct {
	key   string
	value any
}

// of makes a block from keys and values.
func of(pairs ...any) (b block) {
	for pair := range slices.Chunk(pairs, 2) {
		b = append(b, field{pair[0].(string), pair[1]})
	}
	return b
}

// syntax is the extension of a file.
type syntax string

const (
	natsSyntax syntax = ".conf"
	tomlSyntax syntax = ".toml"
)

var syntaxes = []syntax{natsSyntax, tomlSyntax}

func (s syntax) file(b block) string { return s.fields(b, "\n") + "\n" }

func (s syntax) fields(b block, separator string) string {
	var texts []string
	for _, f := range b {
		switch isInclude := strings.HasPrefix(f.key, "include"); {
		case isInclude && s == natsSyntax:
			texts = append(texts, fmt.Sprintf("%s %q", strings.TrimSuffix(f.key, "!"), f.value.(string)+string(s)))
		case isInclude:
			texts = append(texts, fmt.Sprintf("%q = %q", f.key, f.value.(string)+string(s)))
		default:
			texts = append(texts, f.key+" = "+s.value(f.value))
		}
	}
	return strings.Join(texts, separator)
}

func (s syntax) value(value any) string {
	switch v := value.(type) {
	case string:
		return strconv.Quote(v)
	case variable:
		if s == tomlSyntax {
			return `"$` + string(v) + `"`
		}
		return "$" + string(v)
	case list:
		var texts []string
		for _, element := range v {
			texts = append(texts, s.value(element))
		}
		return "[" + strings.Join(texts, ", ") + "]"
	case block:
		return "{ " + s.fields(v, ", ") + " }"
	}
	return fmt.Sprint(value)
}

// place is a field of a file.
type place struct {
	field
	path string
	// replace returns the file with other fields in this place.
	replace func(...field) block
}

func (p place) isTopLevel() bool { return !strings.Contains(p.path, ".") }

func placesOf(value any, path string, rebuild func(any) block) (all []place) {
	switch v := value.(type) {
	case list:
		for i, element := range v {
			all = append(all, placesOf(element, fmt.Sprint(path, i, "."), func(changed any) block {
				return rebuild(slices.Concat(v[:i], list{changed}, v[i+1:]))
			})...)
		}
	case block:
		for i, f := range v {
			replace := func(fields ...field) block { return rebuild(slices.Concat(v[:i], fields, v[i+1:])) }
			all = append(all, place{f, path + f.key, replace})
			all = append(all, placesOf(f.value, path+f.key+".", func(changed any) block {
				return replace(field{f.key, changed})
			})...)
		}
	}
	return all
}
