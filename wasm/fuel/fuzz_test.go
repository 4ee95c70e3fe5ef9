package fuel_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/tetratelabs/wazero"

	"github.com/trellismq/trellis/wasm/fuel"
)

// valid reports whether the runtime takes a module.
func valid(t *testing.T, runtime wazero.Runtime, source []byte) bool {
	t.Helper()
	// The runtime refuses a custom section without content if it is the last section; so it never is.
	compiled, err := runtime.CompileModule(t.Context(), slices.Concat(source, section(0, append(bytesOf([]byte("last")), 0))))
	if err != nil {
		return false
	}
	compiled.Close(t.Context())
	return true
}

// judge checks one module, whatever it is: a refusal is one of ours, and what the pass takes the runtime takes after it if it did
// before. The first matters to those who load modules, the second keeps guests from the counter.
func judge(t *testing.T, runtime wazero.Runtime, source []byte) {
	t.Helper()
	cost, estimateErr := fuel.Estimate(source, 1<<30)
	if estimateErr != nil && !errors.As(estimateErr, new(*fuel.Error)) || cost.Peak() < 0 || cost.Peak() > 1<<30 {
		t.Fatalf("the estimate is %+v, %v for %x", cost, estimateErr, source)
	}
	metered, err := fuel.Meter(source, 1000)
	if err != nil {
		var refusal *fuel.Error
		if !errors.As(err, &refusal) || refusal.Kind == nil || refusal.Offset < 0 || refusal.Offset > len(source) {
			t.Fatalf("%v for %x", err, source)
		}
		return
	}
	if len(metered) > 40*len(source)+100 {
		t.Fatalf("%d bytes became %d", len(source), len(metered))
	}
	if before, after := valid(t, runtime, source), valid(t, runtime, metered); before != after {
		t.Fatalf("valid before: %v, after: %v: %x", before, after, source)
	}
}

func FuzzMeter(f *testing.F) {
	f.Add([]byte("\x00asm\x01\x00\x00\x00"))
	for _, program := range programs {
		f.Add(program.assemble())
	}
	for _, runaway := range runaways {
		f.Add(runaway.assemble())
	}
	f.Fuzz(func(t *testing.T, source []byte) {
		runtime := wazero.NewRuntimeWithConfig(t.Context(), wazero.NewRuntimeConfigInterpreter())
		defer runtime.Close(t.Context())
		judge(t, runtime, source)
	})
}

// Every byte of every program, changed in several ways, and every beginning of it.
func TestMutations(t *testing.T) {
	runtime := wazero.NewRuntimeWithConfig(t.Context(), wazero.NewRuntimeConfigInterpreter())
	defer runtime.Close(t.Context())
	for _, program := range programs {
		source := program.assemble()
		for i, original := range source {
			for _, mutated := range []byte{original ^ 1, original ^ 0x40, original ^ 0x80, original + 1, original - 1, 0, 0x0b, 0xff} {
				source[i] = mutated
				judge(t, runtime, source)
			}
			source[i] = original
			judge(t, runtime, source[:i])
		}
	}
}
