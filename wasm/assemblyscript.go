package wasm

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"unicode/utf16"

	"github.com/tetratelabs/wazero/api"
)

// traceValues is how many numbers AssemblyScript's trace takes after its message.
const traceValues = 5

// assemblyScriptFunctions implement abort, trace, seed and console of the AssemblyScript standard library. Like the
// standard output of a WASI guest, they need no grant and share the rate limit of the log.
var assemblyScriptFunctions = map[string]function{
	"abort":          {parameters: types{i32, i32, i32, i32}, run: abort},
	"trace":          {parameters: types{i32, i32, f64, f64, f64, f64, f64}, run: trace},
	"seed":           {results: types{f64}, run: seed},
	"console.assert": {parameters: types{i32, i32}, run: consoleAssert},
	"console.debug":  console(slog.LevelDebug),
	"console.log":    console(slog.LevelInfo),
	"console.info":   console(slog.LevelInfo),
	"console.warn":   console(slog.LevelWarn),
	"console.error":  console(slog.LevelError),
}

func isAbort(f api.FunctionDefinition) bool {
	module, name, _ := f.Import()
	return module == moduleAssemblyScript && name == "abort"
}

// abortError ends a call in which an AssemblyScript guest threw an error or failed an assertion.
type abortError struct {
	message, file string
	line, column  uint32
}

func (e *abortError) Error() string {
	if e.message == "" {
		return e.place()
	}
	return e.place() + ": " + e.message
}

func (e *abortError) place() string {
	if e.file == "" {
		return "aborted"
	}
	return fmt.Sprintf("aborted at %s:%d:%d", e.file, e.line, e.column)
}

func abort(i *instance, stack []uint64) {
	message := i.hostState.redact(i.utf16String(stack[0]))
	panic(&abortError{message, i.utf16String(stack[1]), uint32(stack[2]), uint32(stack[3])})
}

func trace(i *instance, stack []uint64) {
	line := []byte(i.utf16String(stack[0]))
	for _, value := range stack[2:][:min(uint32(stack[1]), traceValues)] {
		line = fmt.Append(append(line, ' '), api.DecodeF64(value))
	}
	i.hostState.log(slog.LevelInfo, line)
}

// seed seeds Math.random.
func seed(_ *instance, stack []uint64) { stack[0] = api.EncodeF64(rand.Float64()) }

func console(level slog.Level) function {
	return function{parameters: types{i32}, run: func(i *instance, stack []uint64) {
		i.hostState.log(level, []byte(i.utf16String(stack[0])))
	}}
}

func consoleAssert(i *instance, stack []uint64) {
	if uint32(stack[0]) == 0 {
		i.hostState.log(slog.LevelError, []byte("assertion failed: "+i.utf16String(stack[1])))
	}
}

// utf16String decodes at most maxLine code units of an AssemblyScript string, whose size in bytes precedes its
// address. A null string is empty.
func (i *instance) utf16String(address uint64) string {
	if uint32(address) == 0 {
		return ""
	}
	size := binary.LittleEndian.Uint32(i.memoryAt(address-4, 4))
	encoded := i.memoryAt(address, uint64(min(size, 2*maxLine)))
	units := make([]uint16, len(encoded)/2)
	for n := range units {
		units[n] = binary.LittleEndian.Uint16(encoded[2*n:])
	}
	return string(utf16.Decode(units))
}
