package protovalidator

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// maxDepth limits the nesting of messages, as Protobuf's C++ and Java parsers do.
const maxDepth = 100

// Validator is a compiled message type. It is safe for concurrent use.
type Validator struct {
	root          *messageType
	rejectUnknown bool
}

// Message returns the full name of the type.
func (v *Validator) Message() string { return v.root.name }

// violation is a rule that a field breaks.
type violation struct {
	path []string // from the field outwards
	rule string
}

func violates(format string, args ...any) *violation {
	return &violation{rule: fmt.Sprintf(format, args...)}
}

func (e *violation) in(field string) *violation {
	e.path = append(e.path, field)
	return e
}

// Validate returns nil for a valid payload, and otherwise an error that names the field and the rule.
func (v *Validator) Validate(payload []byte) error {
	_, e := v.message(v.root, payload, 0, 0)
	if e == nil {
		return nil
	}
	slices.Reverse(e.in(v.root.name).path)
	return fmt.Errorf("%.250s: %s", strings.Join(e.path, "."), e.rule)
}

// noFields is the type of a group that the schema does not declare.
var noFields = new(messageType)

// message checks the fields in b, up to the end of the group with the given number if that is not 0. It returns what
// follows them.
func (v *Validator) message(m *messageType, b []byte, group protowire.Number, depth int) ([]byte, *violation) {
	if depth > maxDepth {
		return nil, violates("nested deeper than %d levels", maxDepth)
	}
	var present map[int]bool // of the required fields
	if len(m.required) > 0 {
		present = map[int]bool{}
	}
	for len(b) > 0 || group != 0 {
		number, wire, n := protowire.ConsumeTag(b)
		if n < 0 || !number.IsValid() {
			return nil, violates("not Protobuf: invalid or missing field tag")
		}
		b = b[n:]
		if wire == protowire.EndGroupType && number == group {
			break
		}
		var e *violation
		f := m.fields[number]
		if f == nil {
			b, e = v.unknown(number, wire, b, depth)
			if e != nil {
				return nil, e.in(strconv.Itoa(int(number)))
			}
			continue
		}
		b, e = v.field(f, number, wire, b, depth)
		if e != nil {
			return nil, e.in(f.name)
		}
		if f.required >= 0 {
			present[f.required] = true
		}
	}
	for i, f := range m.required {
		if !present[i] {
			return nil, violates("required: missing").in(f.name)
		}
	}
	return b, nil
}

func (v *Validator) unknown(number protowire.Number, wire protowire.Type, b []byte, depth int) ([]byte, *violation) {
	switch {
	case v.rejectUnknown:
		return nil, violates("unknown field")
	case wire == protowire.StartGroupType:
		return v.message(noFields, b, number, depth+1)
	}
	n := protowire.ConsumeFieldValue(number, wire, b)
	if n < 0 {
		return nil, malformed()
	}
	return b[n:], nil
}

func malformed() *violation { return violates("not Protobuf: truncated or malformed value") }

var wireNames = [8]string{"varint", "64-bit", "length-delimited", "group", "end of group", "32-bit", "6", "7"}

// field checks one occurrence of a declared field.
func (v *Validator) field(
	f *field, number protowire.Number, wire protowire.Type, b []byte, depth int,
) ([]byte, *violation) {
	packable := f.repeated && f.wire != protowire.StartGroupType
	switch {
	case wire != f.wire && !(packable && wire == protowire.BytesType):
		return nil, violates("type: got wire type %s, want %s", wireNames[wire], f.kind)
	case wire == protowire.StartGroupType:
		return v.message(f.message, b, number, depth+1)
	case wire != protowire.BytesType:
		return v.scalar(f, b)
	}
	content, n := protowire.ConsumeBytes(b)
	var e *violation
	switch {
	case n < 0:
		return nil, malformed()
	case f.message != nil:
		_, e = v.message(f.message, content, 0, depth+1)
	case f.utf8 && !utf8.Valid(content):
		e = violates("string: not valid UTF-8")
	case f.wire != protowire.BytesType:
		for len(content) > 0 && e == nil {
			content, e = v.scalar(f, content)
		}
	}
	return b[n:], e
}

func (v *Validator) scalar(f *field, b []byte) ([]byte, *violation) {
	n := protowire.ConsumeFieldValue(0, f.wire, b)
	if n < 0 {
		return nil, malformed()
	}
	if f.values != nil && v.rejectUnknown {
		if value, _ := protowire.ConsumeVarint(b); !f.values[int32(value)] {
			return nil, violates("enum: unknown value %d", int32(value))
		}
	}
	return b[n:], nil
}
