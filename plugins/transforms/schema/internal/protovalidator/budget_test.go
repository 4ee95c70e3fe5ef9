package protovalidator

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// expectLimit checks that the source of the largest size gives a working validator, and that the next is refused.
// Each source has a type Order whose field 1 is a string.
func expectLimit(t *testing.T, largest int, refusal string, source func(size int) string) {
	t.Helper()
	v, err := compile(source(largest), "Order", false)
	if err != nil {
		t.Fatalf("size %d: %v", largest, err)
	}
	text, number := v.Validate([]byte("\x0a\x01a")), v.Validate([]byte("\x08\x01"))
	if text != nil || number == nil {
		t.Errorf("a string gets %v, and a number %v", text, number)
	}
	_, err = compile(source(largest+1), "Order", false)
	if err == nil || !strings.Contains(err.Error(), refusal) {
		t.Errorf("size %d: %v, want %q", largest+1, err, refusal)
	}
}

func TestNamesMayBeAsLongAsTheLimit(t *testing.T) {
	t.Parallel()
	expectLimit(t, 256, "longer than 256 characters", func(length int) string {
		return "message Order { optional string " + strings.Repeat("a", length) + " = 1; }"
	})
}

func TestSourcesMayNestUpToTheLimits(t *testing.T) {
	t.Parallel()
	expectLimit(t, 31, "nesting depth", func(levels int) string { // the compiler's own limit
		return strings.Repeat("message Order { optional string id = 1; ", levels) + strings.Repeat("}", levels)
	})
	expectLimit(t, 64, "nested deeper than 64 levels", func(levels int) string {
		return `import "google/protobuf/descriptor.proto";
			message Order { optional string id = 1; optional Order parent = 2; }
			extend google.protobuf.FileOptions { optional Order example = 50000; }
			option (example) = {` + strings.Repeat("parent {", levels-1) + strings.Repeat("}", levels) + ";"
	})
}

func TestSourcesMayHaveAsManyTokensAsTheLimit(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const fields, firstTokens = 20, 13
	const tokensPerType = 4 + 5*fields
	expectLimit(t, 100_000, "more than 100000 tokens", func(tokens int) string {
		var source strings.Builder
		source.WriteString(`syntax = "proto3"; message Order { string id = 1; }`)
		rest := tokens - firstTokens
		for n := range rest / tokensPerType {
			fmt.Fprintf(&source, "message Type%d { // comments do not count\n", n)
			for number := 1; number <= fields; number++ {
				fmt.Fprintf(&source, "  string field%d = %[1]d;\n", number)
			}
			source.WriteString("}\n")
		}
		return source.String() + strings.Repeat(";", rest%tokensPerType)
	})
}
