package wasm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/printable"
)

func TestStackHasOnlyTheGuestsNamedFunctions(t *testing.T) {
	t.Parallel()
	frames := []string{
		"geo.wasm.$7()", "trellis.host(i32,i32) i32", "geo.wasm.walk(i32) (i32,i32)", "geo.wasm.walk(i32) (i32,i32)",
		"geo.wasm._ZN50_$LT$geo..Geo$u20$as$u20$trellis_guest..Served$GT$4open17h0123456789abcdefE(i32)",
		"geo.wasm._ZN3geo5parseEv()", "geo.wasm.a\x1b[2J\rb()", "geo.wasm.main.(*Geo).Open(i32) i32",
		"... maybe followed by omitted frames",
	}
	text := "failed" + stackHeading + "\t" + strings.Join(frames, "\n\t") + "\n\nGo runtime stack trace:\n\tmain.go(1)"
	want := []string{
		"trellis.host", "walk", "<geo::Geo as trellis_guest::Served>::open", "_ZN3geo5parseEv", "a?[2J?b",
		"main.(*Geo).Open",
	}
	if got := stackFunctions(text, "geo.wasm"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRustSymbolsAreDemangled(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var path []string
		symbol := "_ZN"
		for range 1 + random.IntN(5) {
			element := strings.Repeat("E", 1+random.IntN(12)) + strconv.Itoa(random.IntN(100))
			path = append(path, element)
			symbol += strconv.Itoa(len(element)) + element
		}
		symbol += fmt.Sprintf("17h%016xE", random.Uint64())
		if got := demangleRust(symbol); got != strings.Join(path, "::") {
			t.Errorf("%s becomes %s", symbol, got)
		}
		truncated := symbol[:random.IntN(len(symbol))]
		if got := demangleRust(truncated); got != truncated {
			t.Errorf("%s becomes %s", truncated, got)
		}
	}
}

// shortBacktrace is from the standard library of Rust 1.96.
const shortBacktrace = "_RINvNtNtCsljiztaTWNn0_3std3sys9backtrace26___rust_end_short_backtrace" +
	"NCNvNtB6_5alloc8rust_oom0zEB6_"

func TestRustSymbolsInTheV0ManglingAreDemangled(t *testing.T) {
	t.Parallel()
	deep := "_R" + strings.Repeat("Nv", 1<<20) + "C1a" + strings.Repeat("1a", 1<<20)
	for symbol, want := range map[string]string{
		"_RNvC3geo5parse": "geo::parse",
		shortBacktrace:    "std::sys::backtrace::__rust_end_short_backtrace",
		"_Reset":          "_Reset",
		"_RNvB_1a":        "_RNvB_1a", // refers to itself
		deep:              deep,
	} {
		if got := demangleRust(symbol); got != want {
			t.Errorf("%.100s becomes %.100s", symbol, got)
		}
	}
}

func FuzzStackFunctions(f *testing.F) {
	f.Add("\t." + shortBacktrace + "()\n\t._RNvXC1aFG_RL0_hEuNtC1a1Tu3f_a()")
	f.Add("\t._ZN3geo5parse17h0123456789abcdefE(i32)\n\t.$1()")
	f.Add("\t._ZN99999999999999999999a()\n\t." + strings.Repeat("ü", 200) + "\r()")
	f.Fuzz(func(t *testing.T, frames string) {
		for _, name := range stackFunctions(stackHeading+frames, "") {
			if strings.ContainsFunc(name, printable.IsControl) || len([]rune(name)) > maxFunctionName+len("...") {
				t.Errorf("the name %q", name)
			}
		}
	})
}
