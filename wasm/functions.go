package wasm

import (
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/tetratelabs/wazero/api"
)

// function is one that guests can import.
type function struct {
	grant               string          // that it needs, empty for none
	parameters, results []api.ValueType // nil for any
	// run finds the parameters on the stack and leaves the result there. Of a parameter of 32 bits only those count: the others can be anything.
	run func(i *instance, stack []uint64)
}

// The modules that functions are imported from.
const (
	moduleTrellis = "trellis"
	moduleWASI    = "wasi_snapshot_preview1"
	// moduleAssemblyScript is where the AssemblyScript standard library expects its host functions.
	moduleAssemblyScript = "env"
)

const (
	i32 = api.ValueTypeI32
	i64 = api.ValueTypeI64
	f64 = api.ValueTypeF64
)

type types = []api.ValueType

// functionNamed returns what a guest gets that imports a name from a module.
func functionNamed(module, name string) (f function, ok bool) {
	switch module {
	case moduleTrellis:
		f, ok = functions[name]
		return f, ok
	case moduleAssemblyScript:
		f, ok = assemblyScriptFunctions[name]
		return f, ok
	case moduleWASI:
		if f, ok = wasiFunctions[name]; !ok {
			f = function{run: func(_ *instance, stack []uint64) { stack[0] = errnoNoSys }}
		}
		return f, true
	}
	return function{}, false
}

// functions are the broker's own. Each works on the memory of the guest that calls it: an address with a length stands for bytes. A
// piece that is not in its memory ends the call.
var functions = map[string]function{
	"host":       {"", types{i32, i32}, types{i32}, appeal},
	"host_fetch": {"", types{i32}, nil, fetch},
	"log": {"log", types{i32, i32, i32}, nil, func(i *instance, stack []uint64) {
		level := slog.Level(int32(stack[0]))
		i.seat.log(min(max(level, slog.LevelDebug), slog.LevelError), i.piece(stack[1], stack[2]))
	}},
	"clock": {"clock", nil, types{i64}, func(i *instance, stack []uint64) {
		stack[0] = uint64(i.seat.host.Now().UnixNano())
	}},
	"random": {"random", types{i32, i32}, nil, func(i *instance, stack []uint64) {
		i.drewRandom = true
		rand.Read(i.piece(stack[0], stack[1])) // never fails
	}},
	"count":         {"metrics", types{i32, i32, i64}, types{i32}, count},
	"state_get":     {"state", types{i32, i32, i32, i32}, types{i32}, stateGet},
	"state_put":     {"state", types{i32, i32, i32, i32}, types{i32}, statePut},
	"file_size":     {"files", types{i32, i32}, types{i64}, fileSize},
	"file_read":     {"files", types{i32, i32, i64, i32, i32}, types{i32}, fileRead},
	"file_write":    {"files", types{i32, i32, i64, i32, i32}, types{i32}, fileWrite},
	"file_truncate": {"files", types{i32, i32, i64}, types{i32}, fileTruncate},
	"file_sync":     {"files", types{i32, i32}, types{i32}, fileSync},
	"file_remove":   {"files", types{i32, i32}, types{i32}, fileRemove},
}

// errMemory ends a call that names memory which the guest does not have.
type errMemory struct{}

func (errMemory) Error() string { return "out-of-bounds memory passed to a host function" }

// piece is memory of the guest.
func (i *instance) piece(at, size uint64) []byte {
	b, ok := i.memory.Read(uint32(at), uint32(size))
	if !ok {
		panic(errMemory{})
	}
	return b
}

// now is the time for a guest that has no clock: the same during a call.
func (i *instance) now() time.Time {
	if i.program.grants.clock || i.moment.IsZero() {
		i.moment = i.seat.host.Now()
	}
	return i.moment
}
