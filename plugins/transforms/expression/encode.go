//go:build !slim

package expression

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/trellismq/trellis/sdk/jsonindex"
)

var errNotUTF8 = errors.New("a string is not valid UTF-8")

// encode appends the result of a program.
func (s *Scope) encode(dst []byte, v ref.Val, kind resultKind) ([]byte, error) {
	switch v := v.(type) {
	case *number:
		if kind == textResult && !v.rounded() {
			return s.encodeJSON(dst, v.Double)
		}
		return s.encodeJSON(dst, v)
	case types.String:
		s.chargeBytes(len(v))
		if jsonindex.HasSurrogate(string(v)) {
			return dst, errNotUTF8
		}
		return append(dst, v...), nil
	case types.Bytes:
		s.chargeBytes(len(v))
		return append(dst, v...), nil
	case types.Timestamp, types.Duration:
		return s.encode(dst, v.ConvertToType(types.StringType), kind)
	case types.Bool, types.Int, types.Uint, types.Double:
		return s.encodeJSON(dst, v)
	}
	if kind == textResult {
		return dst, fmt.Errorf("the result is of type %s, want string", v.Type().TypeName())
	}
	return s.encodeJSON(dst, v)
}

func (s *Scope) encodeJSON(dst []byte, v ref.Val) ([]byte, error) {
	s.charge(1)
	switch v := v.(type) {
	case types.Null:
		return append(dst, "null"...), nil
	case types.Bool:
		return strconv.AppendBool(dst, bool(v)), nil
	case types.Int:
		return strconv.AppendInt(dst, int64(v), 10), nil
	case types.Uint:
		return strconv.AppendUint(dst, uint64(v), 10), nil
	case types.Double:
		return appendFloat(dst, float64(v))
	case types.String:
		return s.appendQuoted(dst, string(v))
	case types.Bytes:
		return s.appendQuoted(dst, base64.StdEncoding.EncodeToString(v))
	case types.Timestamp, types.Duration:
		return s.encodeJSON(dst, v.ConvertToType(types.StringType))
	case *number:
		s.chargeBytes(len(v.raw))
		return append(dst, v.raw...), nil
	case *array:
		return s.appendRaw(dst, v.json), nil
	case traits.Lister:
		return s.encodeList(dst, v)
	case traits.Mapper:
		return s.encodeMap(dst, v)
	}
	return dst, fmt.Errorf("a value of type %s cannot be written as JSON", v.Type().TypeName())
}

func (s *Scope) appendQuoted(dst []byte, text string) ([]byte, error) {
	s.chargeBytes(len(text))
	if !utf8.ValidString(text) {
		return dst, errNotUTF8
	}
	quoted := jsonindex.AppendQuoted(dst, text)
	s.charge(int64(len(quoted)-len(dst)-len(text)) / bytesPerUnit)
	return quoted, nil
}

func (s *Scope) appendName(dst []byte, m *member) ([]byte, error) {
	if m.quoted == nil {
		return s.appendQuoted(dst, m.name)
	}
	s.chargeBytes(len(m.quoted))
	return append(dst, m.quoted...), nil
}

func (s *Scope) appendRaw(dst []byte, v jsonindex.Value) []byte {
	s.chargeBytes(len(v.Raw()))
	return append(dst, v.Raw()...)
}

// appendFloat uses an exponent only where JavaScript does.
func appendFloat(dst []byte, f float64) ([]byte, error) {
	switch size := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return dst, errors.New("the result has a number that is not finite")
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.AppendFloat(dst, f, 'e', -1, 64), nil
	}
	return strconv.AppendFloat(dst, f, 'f', -1, 64), nil
}

func (s *Scope) encodeList(dst []byte, list traits.Lister) ([]byte, error) {
	dst = append(dst, '[')
	start := len(dst)
	for i := list.Iterator(); i.HasNext() == types.True; {
		if len(dst) > start {
			dst = append(dst, ',')
		}
		var err error
		dst, err = s.encodeJSON(dst, i.Next())
		if err != nil {
			return dst, err
		}
	}
	return append(dst, ']'), nil
}

func (s *Scope) encodeMap(dst []byte, entries traits.Mapper) ([]byte, error) {
	members, ok := membersOf(entries)
	if !ok {
		return dst, errors.New("a map whose keys are not strings cannot be written as JSON")
	}
	dst = append(dst, '{')
	for i, m := range members {
		if i > 0 {
			dst = append(dst, ',')
		}
		var err error
		dst, err = s.appendName(dst, &m)
		if err != nil {
			return dst, err
		}
		dst = append(dst, ':')
		if m.value == nil {
			dst = s.appendRaw(dst, m.json)
			continue
		}
		dst, err = s.encodeJSON(dst, m.value)
		if err != nil {
			return dst, err
		}
	}
	return append(dst, '}'), nil
}
