package wasm

import (
	"context"
	"encoding/binary"
	"os"
	"slices"
	"testing"

	"github.com/tetratelabs/wazero"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestQuickListOfImportsAgreesWithTheRuntime(t *testing.T) {
	t.Parallel()
	runtime := wazero.NewRuntimeWithConfig(t.Context(), wazero.NewRuntimeConfigInterpreter())
	defer runtime.Close(context.Background())
	sized := func(to []byte, content string) []byte {
		return append(binary.AppendUvarint(to, uint64(len(content))), content...)
	}
	proptest.Check(t, func(t *rapid.T) {
		names := rapid.SliceOf(rapid.SampledFrom([]string{"log", "clock", "host", "state_get", "file_read", "x"})).Draw(t, "names")
		imports := binary.AppendUvarint(nil, uint64(len(names)))
		for _, name := range names {
			from := rapid.SampledFrom([]string{moduleTrellis, moduleWASI}).Draw(t, "module")
			typeIndex := rapid.SampledFrom([]string{"\x00", "\x80\x00"}).Draw(t, "type")
			imports = append(sized(sized(imports, from), name), "\x00"+typeIndex...)
		}
		module := sized([]byte("\x00asm\x01\x00\x00\x00\x01\x04\x01\x60\x00\x00\x02"), string(imports))
		read, err := decode(context.Background(), runtime, module)
		if err != nil {
			t.Fatal(err)
		}
		none := new(grants)
		quick, want := none.missing(functionImports(module)), none.missing(namesOf(read.ImportedFunctions()))
		if !slices.Equal(quick, want) {
			t.Errorf("got %v, want %v", quick, want)
		}
	})
}

func FuzzCheckGrants(f *testing.F) {
	module, err := os.ReadFile("testdata/granted.wasm")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(module)
	f.Fuzz(func(t *testing.T, module []byte) {
		for from, name := range functionImports(module) {
			if len(from)+len(name) > len(module) {
				t.Fatalf("%q from %q is not in the module", name, from)
			}
		}
		_ = Runtime{}.CheckGrants(&artefact.Artefact{Content: string(module) + "\x00"}) // it must return
	})
}
