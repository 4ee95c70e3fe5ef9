package digest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/sdk/option"
)

// Digest returns "sha256:" and the 64 hexadecimal digits of the SHA-256 of the
// canonical JSON of root and a newline.
func Digest(root *option.Value) string {
	sum := sha256.Sum256(append(JSON(root), '\n'))
	return "sha256:" + hex.EncodeToString(sum[:])
}

// JSON returns the canonical JSON of a tree: compact, object keys sorted by
// their bytes, characters that HTML gives a meaning escaped, times as RFC 3339
// strings, bytes that are not UTF-8 as U+FFFD. Floats that JSON does not have,
// infinities and NaN, are strings.
func JSON(root *option.Value) []byte { return appendValue(nil, root) }

// appendValue appends the canonical JSON of v. An invalid value is null.
func appendValue(b []byte, v *option.Value) []byte {
	switch v.Kind {
	case option.String:
		return appendString(b, v.Text)
	case option.Bool:
		return strconv.AppendBool(b, v.Bool)
	case option.Int:
		return strconv.AppendInt(b, v.Int, 10)
	case option.Float:
		if math.IsInf(v.Float, 0) || math.IsNaN(v.Float) {
			return appendString(b, strconv.FormatFloat(v.Float, 'g', -1, 64))
		}
		text, _ := json.Marshal(v.Float) // a finite number always encodes
		return append(b, text...)
	case option.Time:
		return appendString(b, v.Time.Format(time.RFC3339Nano))
	case option.List:
		return appendList(b, v.List)
	case option.Map:
		return appendMap(b, v.Fields)
	default:
		return append(b, "null"...)
	}
}

func appendList(b []byte, list []*option.Value) []byte {
	b = append(b, '[')
	for i, element := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendValue(b, element)
	}
	return append(b, ']')
}

// appendMap appends an object. Of the fields with one key, the last counts.
func appendMap(b []byte, fields []option.Field) []byte {
	values := make(map[string]*option.Value, len(fields))
	for _, field := range fields {
		values[field.Key] = field.Value
	}
	b = append(b, '{')
	for i, key := range slices.Sorted(maps.Keys(values)) {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(appendString(b, key), ':')
		b = appendValue(b, values[key])
	}
	return append(b, '}')
}

// appendString appends a string. It leaves only valid UTF-8 to encoding/json, which writes U+FFFD for another byte as
// an escape up to Go 1.26, and as the character itself from Go 1.27 on.
func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for {
		valid := validPrefix(s)
		quoted, _ := json.Marshal(valid) // a string always encodes
		b = append(b, quoted[1:len(quoted)-1]...)
		if len(valid) == len(s) {
			return append(b, '"')
		}
		b = append(b, `\ufffd`...)
		s = s[len(valid)+1:]
	}
}

// validPrefix returns s up to its first byte that is not UTF-8.
func validPrefix(s string) string {
	for i, r := range s {
		if r == utf8.RuneError && !strings.HasPrefix(s[i:], string(utf8.RuneError)) {
			return s[:i]
		}
	}
	return s
}
