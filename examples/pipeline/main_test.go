package main

import (
	"os"
	"strings"
	"testing"
)

func TestPrintsWhatTheReadmeShows(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(readme), "$ go run ./examples/pipeline\n")
	if !found {
		t.Fatal("the README does not show the command")
	}
	want, _, _ := strings.Cut(rest, "```")
	var got strings.Builder
	if err := run(t.Context(), "../guests/redact/redact.wasm", &got); err != nil {
		t.Fatal(err)
	}
	if got.String() != want {
		t.Errorf("printed\n%s\nthe README shows\n%s", got.String(), want)
	}
}

func TestMissingModuleIsNamed(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	err := run(t.Context(), "missing.wasm", &out)
	if err == nil || !strings.Contains(err.Error(), "missing.wasm") || out.Len() > 0 {
		t.Errorf("error %v, printed %q; want an error that names the module, and no output", err, out.String())
	}
}
