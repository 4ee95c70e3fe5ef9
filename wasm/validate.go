package wasm

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"
)

// validateCode checks that the original module is valid WebAssembly, which metering relies on. It does not compile it.
func (g *guest) validateCode(ctx context.Context, module []byte) error {
	runtime := wazero.NewRuntimeWithConfig(ctx, g.configured(wazero.NewRuntimeConfigInterpreter()))
	defer runtime.Close(ctx)
	_, err := decode(experimental.WithFunctionListenerFactory(ctx, stopAfterValidation{}), runtime, module)
	return err
}

// validateInterface checks that a valid module is a guest within its limits, and returns its imports.
func (g *guest) validateInterface(ctx context.Context, module []byte) ([]api.FunctionDefinition, error) {
	runtime := wazero.NewRuntimeWithConfig(ctx, g.configured(wazero.NewRuntimeConfigInterpreter()))
	defer runtime.Close(ctx)
	read, err := decode(ctx, runtime, withoutCode(module))
	if err != nil {
		return nil, err
	}
	if read.ExportedMemories()[exportMemory] == nil {
		return nil, fmt.Errorf("%w: it exports no memory", ErrGuest)
	}
	if err := checkExports(read.ExportedFunctions()); err != nil {
		return nil, err
	}
	return read.ImportedFunctions(), checkImports(read.ImportedFunctions())
}

// stopAfterValidation ends a compilation when wazero asks for listeners, which is between validating and translating
// the code. wazero has no call that only validates, and translating takes twenty times a module's size.
type stopAfterValidation struct{}

// NewFunctionListener implements experimental.FunctionListenerFactory.
func (s stopAfterValidation) NewFunctionListener(api.FunctionDefinition) experimental.FunctionListener {
	panic(s)
}

// decode compiles a module for the interpreter. The result is nil after stopAfterValidation.
func decode(ctx context.Context, runtime wazero.Runtime, module []byte) (read wazero.CompiledModule, err error) {
	defer func() {
		if r := recover(); r != nil && r != (stopAfterValidation{}) { // known to happen with modules that are not valid
			err = fmt.Errorf("%w: it cannot be read: %v", ErrGuest, r)
		}
	}()
	read, err = runtime.CompileModule(ctx, module)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrGuest, err)
	}
	return read, nil
}

// withoutCode returns a well-formed module without its custom sections and data, and with functions that only trap.
func withoutCode(module []byte) []byte {
	const custom, code, data, dataCount = 0, 10, 11, 12
	out := append([]byte(nil), module[:preambleSize]...)
	for rest := module[preambleSize:]; len(rest) > 0; {
		id := rest[0]
		s, next, _ := nextSection(rest)
		rest = next
		switch id {
		case custom, data, dataCount:
			continue
		case code:
			bodies, _ := binary.Uvarint(s.content)
			s.content = binary.AppendUvarint(nil, bodies)
			for range bodies {
				s.content = append(s.content, "\x03\x00\x00\x0b"...) // no locals, unreachable, end
			}
		}
		out = binary.AppendUvarint(append(out, id), uint64(len(s.content)))
		out = append(out, s.content...)
	}
	return out
}
