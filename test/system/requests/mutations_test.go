//go:build integration

package requests

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A mutation replaces one part of a document. The elements of its path are keys and indexes.
type mutation struct {
	path  []any
	value document
}

func (m mutation) String() string { return fmt.Sprintf("%v=%.30s", m.path, encode(m.value)) }

// isNullElement reports whether it puts null into a list, which decodes to a nil pointer where none is expected.
func (m mutation) isNullElement() bool {
	if len(m.path) == 0 || m.value != nil {
		return false
	}
	_, inList := m.path[len(m.path)-1].(int)
	return inList
}

// applyTo returns a changed copy of a document. It adds the parents that the part lacks.
func (m mutation) applyTo(d document) document {
	if len(m.path) == 0 {
		return m.value
	}
	rest := mutation{m.path[1:], m.value}
	if i, inList := m.path[0].(int); inList {
		list, _ := d.([]document)
		changed := make([]document, max(len(list), i+1))
		copy(changed, list)
		changed[i] = rest.applyTo(changed[i])
		return changed
	}
	key := m.path[0].(string)
	members, _ := d.(object)
	changed := object{}
	maps.Copy(changed, members)
	changed[key] = rest.applyTo(members[key])
	return changed
}

// mutationsOf returns the mutations of every part that valid or fields has.
func mutationsOf(valid, fields document, path ...any) (all []mutation) {
	if valid == nil {
		valid = fields
	}
	path = slices.Clip(path)
	for _, value := range replacementsOf(valid) {
		all = append(all, mutation{path, value})
	}
	switch valid := valid.(type) {
	case object:
		known, _ := fields.(object)
		keys := slices.AppendSeq(slices.Collect(maps.Keys(valid)), maps.Keys(known))
		slices.Sort(keys)
		for _, key := range slices.Compact(keys) {
			all = append(all, mutationsOf(valid[key], known[key], append(path, key)...)...)
		}
	case []document:
		var known document
		if list, ok := fields.([]document); ok {
			known = list[0]
		}
		for i, element := range valid {
			all = append(all, mutationsOf(element, known, append(path, i)...)...)
		}
	}
	return all
}

var (
	extremeNumbers = listOf(`null, 0, 1, -1, 2147483647, 4611686018427387904, 9223372036854775807,
		-9223372036854775808, 18446744073709551615`)
	extremeTimes = listOf(`null, "", "0000-01-01T00:00:00+23:59", "0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z",
		"9999-12-31T23:59:59Z", "9999-12-31T23:59:59-23:59", "2020-01-01T00:00:00+24:00"`)
	extremeDurations = listOf(`null, "", "0s", "1ns", "-1s", "2562047h47m16s", 1e308`)
	// The long text exceeds a length of 16 bits, and is also valid base64.
	extremeTexts = append(listOf(`null, "", ">", ".", "a b\r\n\u0000", "*.{{wildcard(9)}}.$0"`),
		strings.Repeat("x", 66_000))
)

func listOf(elements string) []document { return parse("[" + elements + "]").([]document) }

func replacementsOf(valid document) []document {
	switch valid := valid.(type) {
	case bool:
		return []document{nil, !valid}
	case json.Number:
		return extremeNumbers
	case string:
		if _, err := time.Parse(time.RFC3339, valid); err == nil {
			return extremeTimes
		}
		if _, err := time.ParseDuration(valid); err == nil {
			return extremeDurations
		}
		return extremeTexts
	case []document:
		return []document{nil, []document{}, slices.Repeat(valid, 100)}
	}
	return listOf(`null, {}, {"": null}, []`)
}
