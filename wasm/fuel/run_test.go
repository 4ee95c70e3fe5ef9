package fuel_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"

	"github.com/trellismq/trellis/wasm/fuel"
)

// arguments are what every program is run with.
var arguments = []uint64{0, 1, 2, 3, 7, 40, 0xffffffff}

// An outcome is all that can be seen of a call.
type outcome struct {
	results []uint64
	trap    string
	memory  []byte
	global  uint64
	visits  int
}

func (o outcome) equal(other outcome) bool {
	return slices.Equal(o.results, other.results) && o.trap == other.trap && bytes.Equal(o.memory, other.memory) &&
		o.global == other.global && o.visits == other.visits
}

func (o outcome) String() string {
	return fmt.Sprintf("results %v, trap %q, %d bytes of memory, global %d, %d visits", o.results, o.trap, len(o.memory), o.global, o.visits)
}

// newRuntime returns a runtime with a module "host" in it, whose "visit" calls visit.
func newRuntime(t testing.TB, config wazero.RuntimeConfig, visit func(api.Module)) wazero.Runtime {
	t.Helper()
	runtime := wazero.NewRuntimeWithConfig(t.Context(), config.WithMemoryLimitPages(64))
	t.Cleanup(func() { runtime.Close(context.Background()) })
	_, err := runtime.NewHostModuleBuilder("host").NewFunctionBuilder().WithFunc(func(_ context.Context, m api.Module) { visit(m) }).
		Export("visit").Instantiate(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return runtime
}

// instantiate returns an instance, anonymous, so that there can be many.
func instantiate(t testing.TB, runtime wazero.Runtime, source []byte) api.Module {
	t.Helper()
	instance, err := runtime.InstantiateWithConfig(t.Context(), source, wazero.NewModuleConfig().WithName("").WithStartFunctions())
	if err != nil {
		t.Fatal(err)
	}
	return instance
}

func meter(t testing.TB, source []byte, initial int64) []byte {
	t.Helper()
	metered, err := fuel.Meter(source, initial)
	if err != nil {
		t.Fatal(err)
	}
	return metered
}

// counter is the counter of an instance.
func counter(t testing.TB, instance api.Module) api.MutableGlobal {
	t.Helper()
	global, ok := instance.ExportedGlobal(fuel.Global).(api.MutableGlobal)
	if !ok {
		t.Fatal("the counter is not exported as a mutable global")
	}
	return global
}

// observe runs a fresh instance. The trap is the first line of the error, the rest being addresses.
func observe(t *testing.T, source []byte, config wazero.RuntimeConfig, argument uint64) outcome {
	t.Helper()
	var o outcome
	runtime := newRuntime(t, config, func(api.Module) {
		if o.visits++; o.visits == 1000 {
			panic("enough")
		}
	})
	instance := instantiate(t, runtime, source)
	results, err := instance.ExportedFunction("run").Call(t.Context(), argument)
	o.results = results
	if err != nil {
		o.trap, _, _ = strings.Cut(err.Error(), "\n")
	}
	if memory := instance.ExportedMemory("memory"); memory != nil {
		view, _ := memory.Read(0, memory.Size())
		o.memory = slices.Clone(view)
	}
	if global := instance.ExportedGlobal("global"); global != nil {
		o.global = global.Get()
	}
	return o
}

// engines are the two ways in which the runtime executes a guest.
var engines = map[string]func() wazero.RuntimeConfig{
	"compiler":    wazero.NewRuntimeConfigCompiler,
	"interpreter": wazero.NewRuntimeConfigInterpreter,
}

// With fuel enough, nothing that can be seen of a guest changes.
func TestMeteredRunsAlike(t *testing.T) {
	for name, program := range programs {
		source := program.assemble()
		metered := meter(t, source, plenty)
		for engine, config := range engines {
			for _, argument := range arguments {
				if (argument == 0 || argument > 1000) && slices.Contains(endless, name) {
					continue
				}
				want, got := observe(t, source, config(), argument), observe(t, metered, config(), argument)
				if !want.equal(got) {
					t.Errorf("%s(%d), %s: metered %v\nplain %v", name, argument, engine, got, want)
				}
			}
		}
	}
}

// endless are the programs that count down from their argument: 0 and what is near the top would take minutes.
var endless = []string{"loop", "nested loops", "loop of calls", "loops beside calls", "a host's function", "recursion", "blocks in any order", "tables within each other"}

// spent runs a program with a budget and says how much of it went, and how it ended.
func spent(t *testing.T, source []byte, config wazero.RuntimeConfig, budget int64, argument uint64) (used int64, err error) {
	t.Helper()
	instance := instantiate(t, newRuntime(t, config, func(api.Module) {}), meter(t, source, budget))
	left := counter(t, instance)
	left.Set(uint64(budget))
	_, err = instance.ExportedFunction("run").Call(t.Context(), argument)
	return budget - int64(left.Get()), err
}

// The table of costs, by programs counted on paper. A figure that rises is a new version of the table.
func TestCosts(t *testing.T) {
	const entry, hostCall, indirect, bulk, growth = 4, 128, 8, 8, 128
	for _, test := range []struct {
		program  string
		argument uint64
		want     int64
	}{
		{"straight", 5, entry + 3},
		{"loop", 1, entry + 1 + 1 + 4 + 5},
		{"loop", 40, entry + 1 + 1 + 40*9},
		{"nested loops", 2, entry + 2 + 1 + 2*(2+5+5*9)},
		{"loop of calls", 3, entry + 1 + 1 + 3*(1+2+1+5+entry+3)},
		{"if and else", 0, entry + 2 + 3},
		{"if and else", 1, entry + 2 + 1},
		{"if alone", 0, entry + 2 + 1},
		{"if alone", 1, entry + 2 + 2 + 1},
		{"jump table", 0, entry + 1 + 2 + 2 + 1 + 1},
		{"jump table", 1, entry + 1 + 2 + 2 + 1},
		{"jump table", 2, entry + 1 + 2 + 1},
		{"blocks in any order", 1, entry + 3 + 2 + 7 + 5 + 2 + 9 + 3 + 1}, // the table twice: a jump ahead is without it
		{"blocks in any order", 2, entry + 3 + 2 + 7 + 5 + 2 + 9 + 3 + 2 + 7 + 5 + 2 + 9 + 3 + 1},
		{"code that cannot run", 1, entry + 2},
		{"recursion", 0, entry + 3 + 1},
		{"recursion", 2, 3*(entry+3) + 1 + 2*(3+2+2)},
		{"calls through a table", 0, entry + 1 + indirect + entry + 1},
		{"division by zero", 3, entry + 2 + 8},
		{"a host's function", 2, entry + 2*(hostCall+5) + 1},
		// fill 1000 bytes, copy 7, initialise 3, grow by 7 pages although 5 is the most, drop, and the rest
		{"memory", 7, entry + 3*3 + 3*bulk + 1000/16 + 1 + 1 + growth + 7*1024 + 2},
		{"memory", 0xffffffff, 4 + 9 + 16 + 62 + 0xffffffff/16 + 0}, // traps in memory.copy, before which all of the segment is paid
		{"zeros", 7, entry + 3*5 + 2 + 5*bulk + 1000/16 + 40/16 + 32/16 + 520/16 + 1},
		{"tables", 2, entry + 2 + growth + 2 + 3*3 + 3*bulk + 3 + 2 + 1 + 1},
		{"vectors", 1, entry + 1 + 5},
	} {
		used, err := spent(t, programs[test.program].assemble(), wazero.NewRuntimeConfigCompiler(), plenty, test.argument)
		if test.argument == 0xffffffff {
			if err == nil {
				t.Errorf("%s(%#x) does not trap", test.program, test.argument)
			}
			continue
		}
		if err != nil || used != test.want {
			t.Errorf("%s(%d) costs %d, want %d (%v)", test.program, test.argument, used, test.want, err)
		}
	}
}

// Both engines and every run count the same.
func TestCostsAreTheSameEverywhere(t *testing.T) {
	for name, program := range programs {
		source := program.assemble()
		var first int64
		for i, config := range []wazero.RuntimeConfig{engines["compiler"](), engines["interpreter"](), engines["compiler"]()} {
			used, _ := spent(t, source, config, 100_000, 3)
			if i == 0 {
				first = used
			}
			if used != first || used <= 0 {
				t.Errorf("%s: run %d costs %d, the first %d", name, i, used, first)
			}
		}
	}
}
