package wasm_test

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// The kits for Rust and AssemblyScript make the same two calls of the host.
func TestCKitEncodesNamesAsGoDoes(t *testing.T) {
	t.Parallel()
	p, err := load(t, "testdata/services.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, _ := transformtest.Open(t, p.Transform, `{}`)
	part := rapid.SampledFrom([]string{"a", ":", "/", "%2F", "+", ".", " ", "*", "_", "@", "=", "é", "\u00a0", "\n"})
	proptest.Check(t, func(r *rapid.T) {
		name := strings.Join(rapid.SliceOfN(part, 0, 4).Draw(r, "parts"), "")
		for call, want := range map[string]string{"call.level": auth.TopicLevel(name), "call.key": auth.KeyToken(name)} {
			m := transform.Message{Subject: []byte(call), Payload: []byte(name)}
			if got := payloadFrom(t.Context(), t, opened, m); got != want {
				r.Fatalf("%s gives %q for %q, want %q", call, got, name, want)
			}
		}
	})
}
