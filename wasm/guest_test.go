package wasm_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/wasm"
)

// load makes a plugin of a module in testdata, with settings of the runtime written as JSON.
func load(t testing.TB, path, settings string) (*artefact.Plugin, error) {
	t.Helper()
	read, err := conformance.Settings(t, wasm.Runtime{}.Options(), settings)
	if err != nil {
		t.Fatal(err)
	}
	a := &artefact.Artefact{Name: "test", Location: path, Sum: artefact.SumOption.Get(read), Settings: read, Cache: runtimes.Cache(t)}
	return wasm.Runtime{}.Load(t.Context(), a)
}

// emptySettings are settings of a transform that has none.
func emptySettings(t testing.TB, p *artefact.Plugin) *option.Settings {
	t.Helper()
	read, err := conformance.Settings(t, p.Transform.Describe().Options, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	return read
}

// A module that was made for another version of the ABI is refused, and the error names both.
func TestOtherVersions(t *testing.T) {
	module, err := os.ReadFile("testdata/stamp.wasm")
	if err != nil {
		t.Fatal(err)
	}
	for marker, want := range map[string]string{
		"trellis_abi_0": "it was built for version 0 of the guest ABI, this broker supports version 1",
		"trellis_abi_2": "it was built for version 2 of the guest ABI, this broker supports version 1",
		"another_abi_1": "it does not export the ABI version marker trellis_abi_1",
	} {
		path := filepath.Join(t.TempDir(), "other.wasm")
		if err := os.WriteFile(path, bytes.Replace(module, []byte("trellis_abi_1"), []byte(marker), 1), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := load(t, path, `{}`); !errors.Is(err, wasm.ErrGuest) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q in it", marker, err, want)
		}
	}
}
