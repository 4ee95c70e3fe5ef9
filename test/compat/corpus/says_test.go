//go:build integration

package corpus_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"reflect"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// says reports whether a message has everything in it that an earlier one has, with the same numbers and values. What it has besides, an earlier
// reader skips. Nothing of today's protocol is used to find out.
func says(now, then []byte) bool {
	if bytes.Equal(now, then) {
		return true
	}
	var object, earlier map[string]any
	if json.Unmarshal(then, &earlier) == nil && json.Unmarshal(now, &object) == nil {
		return hasAll(object, earlier)
	}
	for _, read := range []func([]byte) fields{messageFields, frameFields, plainFields} {
		if earlier := read(then); earlier != nil {
			return read(now).say(earlier)
		}
	}
	return false
}

func hasAll(now, then any) bool {
	object, ok := then.(map[string]any)
	if !ok {
		return reflect.DeepEqual(now, then)
	}
	for name, value := range object {
		if fresh, ok := now.(map[string]any); !ok || !hasAll(fresh[name], value) {
			return false
		}
	}
	return true
}

// fields are the values of a message by their numbers, in order; nil when it is none.
type fields map[uint64][][]byte

func (now fields) say(then fields) bool {
	for number, values := range then {
		if len(now[number]) != len(values) {
			return false
		}
		for i := range values {
			if !says(now[number][i], values[i]) {
				return false
			}
		}
	}
	return now != nil
}

// messageFields reads a message of Protocol Buffers.
func messageFields(b []byte) fields {
	all := fields{}
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil
		}
		size := protowire.ConsumeFieldValue(number, kind, b[n:])
		if size < 0 {
			return nil
		}
		value := b[n : n+size]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		tag := protowire.EncodeTag(number, kind)
		all[tag] = append(all[tag], value)
		b = b[n+size:]
	}
	return all
}

const frameHeader = 16

// frameFields reads a frame that holds fields. Its size and the number of its fields do not count.
func frameFields(b []byte) fields {
	if len(b) < frameHeader || binary.LittleEndian.Uint32(b) != uint32(len(b)) || b[5] != 4 {
		return nil
	}
	all := plainFields(b[frameHeader:])
	if all != nil {
		all[0] = [][]byte{b[4:8], b[12:16]}
	}
	return all
}

// plainFields reads fields as they stand in frames.
func plainFields(b []byte) fields {
	all := fields{}
	for len(b) > 0 {
		if len(b) < 8 || uint64(binary.LittleEndian.Uint32(b[4:])) > uint64(len(b)-8) {
			return nil
		}
		number, end := uint64(binary.LittleEndian.Uint32(b)), 8+int(binary.LittleEndian.Uint32(b[4:]))
		all[number] = append(all[number], b[8:end])
		b = b[end:]
	}
	return all
}

func TestSays(t *testing.T) {
	frame := func(b ...byte) []byte {
		return append([]byte{byte(frameHeader + len(b)), 0, 0, 0, 1, 4, 16, 0, 1, 0, 0, 0, 0, 0, 0, 0}, b...)
	}
	user := []byte{0x22, 3, 'a', 'n', 'n'}
	for name, test := range map[string]struct {
		now, then []byte
		want      bool
	}{
		"the same":                {user, user, true},
		"one more field":          {append([]byte{0x08, 1}, user...), user, true},
		"another number":          {[]byte{0x2a, 3, 'a', 'n', 'n'}, user, false},
		"another value":           {[]byte{0x22, 3, 'b', 'o', 'b'}, user, false},
		"one more below":          {[]byte{0x0a, 7, 0x22, 3, 'a', 'n', 'n', 0x08, 1}, append([]byte{0x0a, 5}, user...), true},
		"nothing":                 {nil, user, false},
		"one more in a frame":     {frame(4, 0, 0, 0, 1, 0, 0, 0, 'a', 5, 0, 0, 0, 0, 0, 0, 0), frame(4, 0, 0, 0, 1, 0, 0, 0, 'a'), true},
		"another number in one":   {frame(5, 0, 0, 0, 1, 0, 0, 0, 'a'), frame(4, 0, 0, 0, 1, 0, 0, 0, 'a'), false},
		"one more in an object":   {[]byte(`{"a": {"b": 1, "c": 2}}`), []byte(`{"a": {"b": 1}}`), true},
		"another value in one":    {[]byte(`{"a": {"b": 2}}`), []byte(`{"a": {"b": 1}}`), false},
		"another version of one ": {append([]byte{16, 0, 0, 0, 2}, frame()[5:]...), frame(), false},
	} {
		if got := says(test.now, test.then); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
