package fuel_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"

	"github.com/trellismq/trellis/wasm/fuel"
)

// Guests that would run for ever, or as long as never mind.
var runaways = map[string]program{
	"a loop":       {routines: []routine{{export: "run", params: []byte{i32}, code: code(loop, void, br, 0, end)}}},
	"a loop of if": {routines: []routine{{export: "run", params: []byte{i32}, code: code(loop, void, i32Const, 1, if_, void, br, 1, end, end)}}},
	"a loop of a jump table": {routines: []routine{{export: "run", params: []byte{i32},
		code: code(loop, void, i32Const, 0, brTable, 1, 0, 0, end)}}},
	"loops in a loop": {routines: []routine{{export: "run", params: []byte{i32}, locals: []byte{i32},
		code: code(loop, void, i32Const, 9, localSet, 1, down(1, nop), br, 0, end)}}},
	"a loop around a block that is left": {routines: []routine{{export: "run", params: []byte{i32},
		code: code(loop, void, block, void, br, 0, end, br, 0, end)}}},
	"a loop of calls": {routines: []routine{
		{export: "run", params: []byte{i32}, code: code(loop, void, call, 1, br, 0, end)},
		{code: code(nop)}}},
	"calls of each other": {routines: []routine{
		{export: "run", params: []byte{i32}, code: code(i32Const, 0, call, 1)},
		{params: []byte{i32}, code: code(localGet, 0, call, 0)}}},
	"a tree of calls": {routines: []routine{{export: "run", params: []byte{i32}, code: code(
		localGet, 0, if_, void, localGet, 0, i32Const, 1, i32Sub, call, 0, localGet, 0, i32Const, 1, i32Sub, call, 0, end)}}},
	"calls through a table": {routines: []routine{{export: "run", params: []byte{i32}, code: code(localGet, 0, i32Const, 0, callIndirect, 0, 0)}},
		table: code(0, 1), elements: [][]byte{code(0, i32Const, 0, end, 1, 0)}},
	"memory filled again and again": {routines: []routine{{export: "run", params: []byte{i32},
		code: code(loop, void, i32Const, 0, i32Const, 1, i32Const, number(4<<20), misc, memoryFill, 0, br, 0, end)}},
		memory: code(1, leb(64), leb(64))},
	"memory copied in one go": {routines: []routine{{export: "run", params: []byte{i32},
		code: code(loop, void, i32Const, 0, i32Const, 1, i32Const, number(4<<20-1), misc, memoryCopy, 0, 0, br, 0, end)}},
		memory: code(1, leb(64), leb(64))},
	"memory grown in steps": {routines: []routine{{export: "run", params: []byte{i32}, code: code(loop, void, i32Const, 1, grow, 0, drop, br, 0, end)}},
		memory: code(0, 1)},
	"a table grown": {routines: []routine{{export: "run", params: []byte{i32},
		code: code(loop, void, refNull, funcref, i32Const, number(100_000), misc, tableGrow, 0, drop, br, 0, end)}},
		table: code(0, 1)},
	"calls of the host": {imports: []string{"visit"}, routines: []routine{{export: "run", params: []byte{i32},
		code: code(loop, void, call, 0, br, 0, end)}}},
}

// deep are the runaways that the interpreter stops by itself, after 2,000 calls within each other.
var deep = []string{"calls of each other", "calls through a table"}

// Each is stopped by a trap that the counter tells from others, having used what it was given and hardly more.
func TestRunawaysStop(t *testing.T) {
	const budget, stretch = 1_000_000, 10_000
	for name, runaway := range runaways {
		for engine, config := range engines {
			if engine == "interpreter" && slices.Contains(deep, name) {
				continue
			}
			used, err := spent(t, runaway.assemble(), config(), budget, 100)
			if err == nil || !strings.Contains(err.Error(), "unreachable") {
				t.Errorf("%s, %s: %v", name, engine, err)
			}
			limit := int64(budget + stretch)
			if strings.HasPrefix(name, "memory") || strings.HasPrefix(name, "a table") { // one operation is charged whole, and does not run
				limit += 4 << 20
			}
			if used <= budget || used > limit {
				t.Errorf("%s, %s: %d used of %d", name, engine, used, budget)
			}
		}
	}
}

// An operation that cannot be paid does not run.
func TestBulkOperationIsPaidBeforeItRuns(t *testing.T) {
	source := program{memory: code(1, leb(64), leb(64)), routines: []routine{{export: "run", params: []byte{i32},
		code: code(i32Const, 0, i32Const, 1, localGet, 0, misc, memoryFill, 0)}}}.assemble()
	instance := instantiate(t, newRuntime(t, wazero.NewRuntimeConfig(), func(api.Module) {}), meter(t, source, 0))
	for _, test := range []struct {
		bytes, budget uint64
		runs          bool
	}{
		{1 << 20, 1 << 15, false},
		{1 << 20, 1<<16 + 16, true},
	} {
		counter(t, instance).Set(test.budget)
		_, err := instance.ExportedFunction("run").Call(t.Context(), test.bytes)
		if first, _ := instance.Memory().ReadByte(0); (err == nil) != test.runs || (first == 1) != test.runs {
			t.Errorf("%d bytes with %d units: first byte %d, %v", test.bytes, test.budget, first, err)
		}
	}
}

// A trap of the guest's own leaves the counter above zero.
func TestOtherTrapsAreToldApart(t *testing.T) {
	for name, argument := range map[string]uint64{"unreachable": 1, "division by zero": 0, "calls through a table": 3} {
		used, err := spent(t, programs[name].assemble(), wazero.NewRuntimeConfig(), 1000, argument)
		if err == nil || used > 1000 {
			t.Errorf("%s: %d used of 1000, %v", name, used, err)
		}
	}
}

// Memory that cannot be had is refused, not paid for: a guest that asks for too much goes on.
func TestImpossibleGrowthCostsLittle(t *testing.T) {
	source := program{memory: code(0, 1), routines: []routine{{export: "run", params: []byte{i32}, results: []byte{i32},
		code: code(localGet, 0, grow, 0)}}}.assemble()
	if used, err := spent(t, source, wazero.NewRuntimeConfig(), 1000, 0xffffffff); err != nil || used > 200 {
		t.Errorf("%d used, %v", used, err)
	}
}

// The start function has the initial value.
func TestStartFunctionIsMetered(t *testing.T) {
	source := programs["a start function"].assemble()
	runtime := newRuntime(t, wazero.NewRuntimeConfig(), func(api.Module) {})
	if left := counter(t, instantiate(t, runtime, meter(t, source, 1000))).Get(); left >= 1000 || left == 0 {
		t.Errorf("%d left of 1000", left)
	}
	if _, err := runtime.Instantiate(t.Context(), meter(t, source, 50)); err == nil || !strings.Contains(err.Error(), "unreachable") {
		t.Errorf("a start function without fuel: %v", err)
	}
}

// While the host is called the counter is right, and what the host makes of it holds.
func TestHostReadsAndTakesFuel(t *testing.T) {
	visits, last := 0, int64(0)
	runtime := newRuntime(t, wazero.NewRuntimeConfig(), func(m api.Module) {
		visits++
		left := m.ExportedGlobal(fuel.Global).(api.MutableGlobal)
		if now := int64(left.Get()); visits > 1 && last-now != 128+5 {
			t.Errorf("visit %d: %d left, %d before", visits, now, last)
		}
		if last = int64(left.Get()); visits == 10 {
			left.Set(0)
		}
	})
	instance := instantiate(t, runtime, meter(t, programs["a host's function"].assemble(), 0))
	counter(t, instance).Set(1_000_000)
	_, err := instance.ExportedFunction("run").Call(t.Context(), 1000)
	if err == nil || visits != 10 || int64(counter(t, instance).Get()) >= 0 {
		t.Errorf("%d visits, %d left, %v", visits, int64(counter(t, instance).Get()), err)
	}
}

// Tables are no way round the cap on memory, by growing or by their number.
func TestTablesAreBounded(t *testing.T) {
	const preamble, funcref = "\x00asm\x01\x00\x00\x00", 0x70
	grows := code([]byte(preamble), section(1, code(1, 0x60, 1, i32, 1, i32)), section(3, code(1, 0)), section(4, code(1, funcref, 0, 0)),
		section(7, code(1, bytesOf([]byte("run")), 0, 0)), section(10, code(1, bytesOf(code(0, 0xd0, funcref, localGet, 0, 0xfc, 15, 0, 0x0b)))))
	runtime := newRuntime(t, wazero.NewRuntimeConfig(), func(api.Module) {})
	run := instantiate(t, runtime, meter(t, grows, 1<<30)).ExportedFunction("run")
	for _, want := range []int32{0, -1} {
		if got, err := run.Call(t.Context(), 1_000_000); err != nil || int32(got[0]) != want {
			t.Errorf("table.grow: %d, %v, want %d", got, err, want)
		}
	}
	large := code(funcref, 0, leb(1_000_000))
	if _, err := fuel.Meter(code([]byte(preamble), section(4, code(2, large, large))), 0); err == nil {
		t.Error("two large tables are taken")
	}
}
