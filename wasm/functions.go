package wasm

import (
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/tetratelabs/wazero/api"

	"github.com/trellismq/trellis/internal/base/standin"
)

// function is a host function that guests can import.
type function struct {
	grant               string          // the required grant; empty for none
	parameters, results []api.ValueType // nil for any
	// run takes the parameters from the stack and leaves the result there. The upper half of a 32-bit parameter is
	// undefined.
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

// functionNamed returns the host function for an import.
func functionNamed(module, name string) (f function, ok bool) {
	switch module {
	case moduleTrellis:
		f, ok = functions[name]
		return f, ok
	case moduleAssemblyScript:
		f, ok = assemblyScriptFunctions[name]
		return f, ok
	case moduleWASI:
		f, ok = wasiFunctions[name]
		if !ok {
			f = function{run: func(_ *instance, stack []uint64) { stack[0] = errnoNoSys }}
		}
		return f, true
	}
	return function{}, false
}

// functions are the host functions of the module "trellis". Bytes are passed as an address and a length in the guest's
// memory. An access out of bounds ends the call.
var functions = map[string]function{
	"host":       {"", types{i32, i32}, types{i32}, hostCall},
	"host_fetch": {"", types{i32}, nil, fetch},
	"log": {"log", types{i32, i32, i32}, nil, func(i *instance, stack []uint64) {
		isNew := standin.Admit(i.calling)
		if !isNew {
			return
		}
		level := slog.Level(int32(stack[0]))
		i.hostState.log(min(max(level, slog.LevelDebug), slog.LevelError), i.memoryAt(stack[1], stack[2]))
	}},
	"clock": {"clock", nil, types{i64}, func(i *instance, stack []uint64) {
		stack[0] = uint64(i.hostState.host.Now().UnixNano())
	}},
	"random": {"random", types{i32, i32}, nil, func(i *instance, stack []uint64) {
		i.drewRandom = true
		rand.Read(i.memoryAt(stack[0], stack[1])) // never fails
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

// errMemory ends a call that passes memory out of bounds.
type errMemory struct{}

func (errMemory) Error() string { return "out-of-bounds memory passed to a host function" }

// memoryAt returns a slice of the guest's memory. It panics with errMemory if that is out of bounds.
func (i *instance) memoryAt(at, size uint64) []byte {
	b, ok := i.memory.Read(uint32(at), uint32(size))
	if !ok {
		panic(errMemory{})
	}
	return b
}

// now returns the guest's time. Without the clock grant it is constant during a call.
func (i *instance) now() time.Time {
	if i.program.grants.clock || i.guestTime.IsZero() {
		i.guestTime = i.hostState.host.Now()
	}
	return i.guestTime
}
