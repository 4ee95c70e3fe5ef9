package fuel_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/wasm/fuel"
)

// goGuest builds the guest in Go.
func goGuest(t testing.TB) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "guest.wasm")
	program := gotool.Program{
		Package: "./wasm/fuel/testdata/guest",
		Flags:   []string{"-trimpath"},
		Env:     []string{"GOOS=wasip1", "GOARCH=wasm"},
	}
	if err := program.Build(path); err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return source
}

// runGuest runs a command and says what it printed and how much fuel is left, 0 where there is no counter.
func runGuest(t *testing.T, runtime wazero.Runtime, source []byte) (printed string, left int64, err error) {
	t.Helper()
	var out bytes.Buffer
	config := wazero.NewModuleConfig().WithName("").WithStartFunctions().WithStdout(&out).WithStderr(&out)
	instance, err := runtime.InstantiateWithConfig(t.Context(), source, config)
	if err != nil {
		t.Fatal(err)
	}
	global := instance.ExportedGlobal(fuel.Global)
	if _, err = instance.ExportedFunction("_start").Call(t.Context()); err != nil && strings.Contains(err.Error(), "exit_code(0)") {
		err = nil
	}
	if global != nil {
		left = int64(global.Get())
	}
	return out.String(), left, err
}

// A guest with a runtime and a collector of its own does the same, uses the same fuel on each instance, and stops where it is told to.
func TestGuestInGo(t *testing.T) {
	source := goGuest(t)
	runtime := wazero.NewRuntimeWithConfig(t.Context(), wazero.NewRuntimeConfigInterpreter())
	defer runtime.Close(t.Context())
	if _, err := wasi_snapshot_preview1.Instantiate(t.Context(), runtime); err != nil {
		t.Fatal(err)
	}
	want, _, err := runGuest(t, runtime, source)
	if err != nil || len(want) < 10 {
		t.Fatalf("plain: %q, %v", want, err)
	}
	metered := meter(t, source, plenty)
	var first int64
	for i := range 2 {
		got, left, err := runGuest(t, runtime, metered)
		if err != nil || got != want {
			t.Fatalf("metered: %q, want %q, %v", got, want, err)
		}
		if i == 0 {
			first = left
		}
		if left != first || left >= plenty-100_000 {
			t.Errorf("run %d leaves %d of %d, the first %d", i, left, int64(plenty), first)
		}
	}
	t.Logf("%d bytes became %d; %d units", len(source), len(metered), plenty-first)
	if got, left, err := runGuest(t, runtime, meter(t, source, (plenty-first)/2)); err == nil || left >= 0 || got == want {
		t.Errorf("with half of it: %q, %d left, %v", got, left, err)
	}
}
