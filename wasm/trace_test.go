package wasm_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

// payloadFrom returns the payload that a transformer makes of a message.
func payloadFrom(ctx context.Context, t *testing.T, opened transform.Transformer, m transform.Message) string {
	t.Helper()
	var answer transform.Answer
	batch := &transform.Batch{Hook: transform.OnPublish, Account: "A", Messages: []transform.Message{m}}
	if err := opened.Transform(ctx, batch, &answer); err != nil {
		t.Fatal(err)
	}
	result := answer.Result(0, 0)
	return string(result.Message(0, m).Payload)
}

// The runtime of Go keeps state in globals, so that guest also pins the access to those.
func TestTraceRunsOnACopyOfAStatefulModule(t *testing.T) {
	t.Parallel()
	for language, module := range map[string]func(*testing.T) string{
		"C":  func(*testing.T) string { return "testdata/count.wasm" },
		"Go": func(t *testing.T) string { return goGuest(t, "wasm/testdata/seen") },
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			p, err := load(t, module(t), `{"limits": {"timeout": "1m", "memory": "64M", "fuel": 1000000000}}`)
			if err != nil {
				t.Fatal(err)
			}
			opened, _ := transformtest.Open(t, p.Transform, `{}`)
			expect := func(ctx context.Context, kind string, want int) {
				t.Helper()
				got := payloadFrom(ctx, t, opened, transform.Message{Payload: []byte("x")})
				if got != strconv.Itoa(want) {
					t.Fatalf("a %s message is number %s, want %d", kind, got, want)
				}
			}
			for delivered := range 4 {
				trace := scratch.With(t.Context(), new(scratch.Space))
				expect(trace, "traced", delivered+1)
				expect(trace, "traced", delivered+2)
				expect(t.Context(), "real", delivered+1)
			}
			if instances := p.Status().Instances; instances != 1 {
				t.Errorf("%d instances are left", instances)
			}
		})
	}
}
