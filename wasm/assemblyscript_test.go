package wasm_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm"
)

func TestAssemblyScriptLogsAndReportsAborts(t *testing.T) {
	t.Parallel()
	p, err := load(t, "testdata/console.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, host := transformtest.Open(t, p.Transform, `{}`)
	call := func(action, text string) (logged string, err error) {
		before := len(host.Logged())
		batch := &transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{message(action, text)}}
		err = opened.Transform(t.Context(), batch, new(transform.Answer))
		return host.Logged()[before:], err
	}
	for action, want := range map[string]string{
		"throw":  "trapped: aborted at sources/console.ts:14:28: grüße 🌍",
		"assert": "trapped: aborted at sources/console.ts:15:29",
		"index":  ": Index out of range",
		"wild":   "out-of-bounds memory",
	} {
		if _, err := call(action, "grüße 🌍"); !errors.Is(err, wasm.ErrTrap) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", action, err, want)
		}
	}
	for action, want := range map[string]string{
		"log":   `level=INFO msg="grüße 🌍"`,
		"warn":  `level=WARN msg="grüße 🌍"`,
		"error": `level=ERROR msg="grüße 🌍"`,
		"check": `level=ERROR msg="assertion failed: grüße 🌍"`,
		"trace": `level=INFO msg="grüße 🌍 1.5 -3"`,
	} {
		if logged, err := call(action, "grüße 🌍"); err != nil || !strings.Contains(logged, want) {
			t.Errorf("%s: logged %q, %v; want %q", action, logged, err, want)
		}
	}
	if logged, err := call("check", ""); logged != "" || err != nil {
		t.Errorf("an assertion that holds logged %q, %v", logged, err)
	}
	if _, err := call("throw", strings.Repeat("x", 100_000)); err == nil || len(err.Error()) > 5000 {
		t.Errorf("a long message is not shortened: %.100v", err)
	}
}

func TestGuestsWithoutAGrantDrawNewRandomNumbers(t *testing.T) {
	t.Parallel()
	p, err := load(t, "testdata/console.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, action := range []string{"random", "random", "wasi", "wasi"} {
		opened, host := transformtest.Open(t, p.Transform, `{}`)
		batch := &transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{message(action, "")}}
		err := opened.Transform(t.Context(), batch, new(transform.Answer))
		_, number, found := strings.Cut(host.Logged(), "drew")
		if err != nil || !found || seen[number] {
			t.Errorf("%s drew %q: %v", action, number, err)
		}
		seen[number] = true
	}
}
