package wasm_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/wasm"
)

func inspectContent(content string) error {
	_, err := wasm.Runtime{}.Inspect(&artefact.Artefact{Location: "a.wasm", Content: content})
	return err
}

func expectRefusal(t *testing.T, path, want string) {
	t.Helper()
	_, inspected := wasm.Runtime{}.Inspect(&artefact.Artefact{Location: path})
	_, loaded := load(t, path, "{}")
	for _, err := range []error{inspected, loaded} {
		if !errors.Is(err, wasm.ErrGuest) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAFileThatIsNoModuleFailsTheCheckAndTheLoad(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "a.wasm")
	for content, want := range map[string]string{
		"":                          "is empty",
		"\ufeff\r\n<!DOCTYPE html>": "web page",
		"\x7fELF\x02\x01\x01\x00":   "not a WebAssembly module",
		"\x00asm":                   "truncated",
		"\x00asm\x0d\x00\x01\x00":   "component",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		expectRefusal(t, path, want)
	}
}

func TestAGoCommandIsRefusedWithTheBuildMode(t *testing.T) {
	t.Parallel()
	runtimes.LargeGuest(t)
	program := gotool.Program{Source: "package main\n\n//go:wasmexport trellis_abi_1\nfunc f() {}\nfunc main() {}\n"}.Guest()
	program.Flags = []string{"-trimpath", "-ldflags=-s -w"}
	path := filepath.Join(t.TempDir(), "a.wasm")
	if err := program.Build(path); err != nil {
		t.Fatal(err)
	}
	expectRefusal(t, path, "-buildmode=c-shared")
}

func TestAModuleThatEndsInsideASectionFailsTheCheck(t *testing.T) {
	t.Parallel()
	module, err := os.ReadFile("testdata/stamp.wasm")
	if err != nil {
		t.Fatal(err)
	}
	proptest.Check(t, func(t *rapid.T) {
		content := rapid.SliceOfN(rapid.Byte(), 0, 100).Draw(t, "content")
		section := append([]byte{0, byte(len(content) + 2), 1, 'x'}, content...)
		kept := rapid.IntRange(1, len(section)).Draw(t, "kept")
		err := inspectContent(string(module) + string(section[:kept]))
		if errors.Is(err, wasm.ErrGuest) != (kept < len(section)) {
			t.Fatalf("with %d of %d bytes: %v", kept, len(section), err)
		}
	})
}

func FuzzInspect(f *testing.F) {
	f.Add("<html>")
	f.Add("\x00asm\x01\x00\x00\x00\x07\x01\x00\x00\x02\x01x")
	f.Fuzz(func(t *testing.T, content string) {
		err := inspectContent(content)
		if content != "" && !strings.HasPrefix(content, "\x00asm") && !errors.Is(err, wasm.ErrGuest) {
			t.Errorf("got %v", err)
		}
	})
}
