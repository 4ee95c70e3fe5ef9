package jsonvalidator

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"

	"github.com/trellismq/trellis/sdk/jsonindex"
)

// Numbers are compared exactly, at a cost that grows with their digits and their exponent.
const (
	maxMagnitude   = 1000 // limit for the characters of a number, and for its exponent
	plainMagnitude = 40   // above it, a number is heavy
)

// magnitude returns the larger of a number's length and its absolute exponent.
func magnitude(number []byte) int {
	for i, c := range number {
		if c|0x20 == 'e' {
			exponent, err := strconv.ParseInt(string(number[i+1:]), 10, 16)
			if err != nil {
				return maxMagnitude + 1
			}
			return max(len(number), int(exponent), -int(exponent))
		}
	}
	return len(number)
}

// findings is what survey reports of a text.
type findings struct {
	heavyNumbers int
	repeated     bool // an object may have two members of one name
}

var errMagnitude = fmt.Errorf("a number has more than %d digits or an exponent beyond %[1]d", maxMagnitude)

// survey checks the numbers of a text against the limit, and looks for repeated members.
func survey(root jsonindex.Value) (findings, error) {
	var f findings
	if !f.add(root) {
		return f, errMagnitude
	}
	return f, nil
}

func (f *findings) add(v jsonindex.Value) (ok bool) {
	switch v.Kind() {
	case jsonindex.Number:
		m := magnitude(v.Raw())
		if m > plainMagnitude {
			f.heavyNumbers++
		}
		return m <= maxMagnitude
	case jsonindex.Array:
		for element := range v.Elements() {
			if !f.add(element) {
				return false
			}
		}
	case jsonindex.Object:
		f.repeated = f.repeated || repeatsMember(v)
		for _, value := range v.Members() {
			if !f.add(value) {
				return false
			}
		}
	}
	return true
}

func repeatsMember(object jsonindex.Value) bool {
	var small [16][]byte
	if object.Len() > len(small) {
		seen := make(map[string]bool, object.Len())
		for name := range object.Members() {
			seen[string(name.Text())] = true
		}
		return len(seen) < object.Len()
	}
	seen := small[:0]
	for name := range object.Members() {
		text := name.Text()
		for _, other := range seen {
			if bytes.Equal(other, text) {
				return true
			}
		}
		seen = append(seen, text)
	}
	return false
}

// decode returns a value in the form that the library takes.
func decode(v jsonindex.Value) any {
	switch v.Kind() {
	case jsonindex.False, jsonindex.True:
		return v.Kind() == jsonindex.True
	case jsonindex.Number:
		return json.Number(v.Raw())
	case jsonindex.String:
		return string(v.Text())
	case jsonindex.Array:
		elements := make([]any, 0, v.Len())
		for element := range v.Elements() {
			elements = append(elements, decode(element))
		}
		return elements
	case jsonindex.Object:
		members := make(map[string]any, v.Len())
		for name, value := range v.Members() {
			members[string(name.Text())] = decode(value)
		}
		return members
	}
	return nil
}

// rational returns the exact value of a number that has passed survey.
func rational(number string) *big.Rat {
	r, _ := new(big.Rat).SetString(number)
	return r
}

// appendKey appends a text that two decoded values share if and only if JSON Schema calls them equal.
func appendKey(dst []byte, v any) []byte {
	switch v := v.(type) {
	case string:
		dst = strconv.AppendInt(append(dst, 's'), int64(len(v)), 10)
		return append(append(dst, ':'), v...)
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return append(strconv.AppendInt(dst, n, 10), ';')
		}
		return append(append(dst, rational(string(v)).RatString()...), ';')
	case []any:
		dst = append(dst, '[')
		for _, element := range v {
			dst = appendKey(dst, element)
		}
		return append(dst, ']')
	case map[string]any:
		dst = append(dst, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			dst = appendKey(appendKey(dst, name), v[name])
		}
		return append(dst, '}')
	case bool:
		return strconv.AppendBool(dst, v)
	}
	return append(dst, "null"...)
}
