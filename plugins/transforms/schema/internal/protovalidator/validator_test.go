package protovalidator

import (
	"io/fs"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func compile(text, name string, rejectUnknown bool) (*Validator, error) {
	return Compile(text, func(string) (string, error) { return "", fs.ErrNotExist }, name, rejectUnknown, nil)
}

func TestViolationsNameTheFieldAndTheRule(t *testing.T) {
	t.Parallel()
	const modern = `syntax = "proto3"; package shop; enum State { NEW = 0; }
		message Order { string id = 1; repeated fixed32 sizes = 2; Order parent = 3; State state = 4; }`
	const old = `syntax = "proto2"; message Order { required string id = 1; optional group Line = 2 {
		required int32 n = 3; } }`
	for _, test := range []struct {
		schema, payload string
		strict          bool
		want            string
	}{
		{modern, "", false, ""},
		{modern, "\x0a\x01a\x12\x04abcd\x15abcd\x20\x07\x48\x01", false, ""},
		{modern, "\x08\x01", false, "shop.Order.id: type: got wire type varint, want string"},
		{modern, "\x1a\x03\x0a\x01\xff", false, "shop.Order.parent.id: string: not valid UTF-8"},
		{modern, "\x12\x03abc", false, "shop.Order.sizes: not Protobuf: truncated or malformed value"},
		{modern, "\x0a\x05a", false, "shop.Order.id: not Protobuf: truncated or malformed value"},
		{modern, `{"id": "a"}`, false, "not Protobuf"},
		{modern, strings.Repeat("\x4b", 100_000), false, "nested deeper than 100 levels"},
		{modern, "\x48\x01", true, "shop.Order.9: unknown field"},
		{modern, "\x20\x07", true, "shop.Order.state: enum: unknown value 7"},
		{old, "\x0a\x01\xff\x13\x18\x01\x14", false, ""},
		{old, "", false, "Order.id: required: missing"},
		{old, "\x0a\x00\x13\x14", false, "Order.line.n: required: missing"},
	} {
		v, err := compile(test.schema, "Order", test.strict)
		if err != nil {
			t.Fatal(err)
		}
		err = v.Validate([]byte(test.payload))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.40q: %v, want %q", test.payload, err, test.want)
		}
	}
}

func TestMistakesInASchemaAreNamed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"message A {\n  optional Money total = 1; }": "line 2, column 12: field A.total: unknown type Money",
		`message A {} message B {}`:                  "the setting message must name one of its types: A, B",
		`import "money.proto";`:                      `line 1, column 8: could not resolve path "money.proto"`,
		strings.Repeat(`message A { /* } */ `, 100):  "nested deeper than 64 levels",
		"message " + strings.Repeat("A", 300):        "a name is longer than 256 characters",
		strings.Repeat(";", maxTokens+1):             "more than 100000 tokens",
	} {
		if _, err := compile(text, "", false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", text, err, want)
		}
	}
}

// descriptors returns a validator of a real type, and one of its messages.
func descriptors(tb testing.TB) (*Validator, []byte) {
	v, err := compile(`import "google/protobuf/descriptor.proto";`, "google.protobuf.FileDescriptorProto", false)
	if err != nil {
		tb.Fatal(err)
	}
	file := protodesc.ToFileDescriptorProto(descriptorpb.File_google_protobuf_descriptor_proto)
	file.MessageType = file.MessageType[:3]
	sample, err := proto.Marshal(file)
	if err != nil {
		tb.Fatal(err)
	}
	if err := v.Validate(sample); err != nil {
		tb.Fatal(err)
	}
	return v, sample
}

// compare requires the verdict of Protobuf's parser, except where the validator is meant to be stricter.
func compare(t interface{ Fatalf(string, ...any) }, v *Validator, payload []byte) {
	got := v.Validate(payload)
	want := proto.Unmarshal(payload, new(descriptorpb.FileDescriptorProto))
	stricter := func(rule string) bool { return got != nil && strings.Contains(got.Error(), rule) }
	if (got == nil) != (want == nil) && !stricter("wire type") && !stricter("deeper") && !stricter("field tag") {
		t.Fatalf("%q: %v, the parser says %v", payload, got, want)
	}
}

func TestDamagedMessagesGetTheVerdictOfTheParser(t *testing.T) {
	t.Parallel()
	v, sample := descriptors(t)
	proptest.Check(t, func(t *rapid.T) {
		at := rapid.IntRange(0, len(sample)-1).Draw(t, "at")
		damaged := append([]byte(nil), sample...)
		damaged[at] = rapid.Byte().Draw(t, "byte")
		compare(t, v, damaged)
		compare(t, v, sample[:at])
	})
}

func FuzzValidate(f *testing.F) {
	v, sample := descriptors(f)
	f.Add(sample)
	f.Fuzz(func(t *testing.T, payload []byte) { compare(t, v, payload) })
}

func FuzzCompile(f *testing.F) {
	f.Add(`syntax = "proto3"; /* c */ message A { map<string, A> b = 1 [json_name = 'c\'']; } // d`)
	f.Fuzz(func(t *testing.T, text string) {
		if v, err := compile(text, "", false); err == nil && v.Validate([]byte{0}) == nil {
			t.Errorf("%q accepts a field with the number 0", text)
		}
	})
}
