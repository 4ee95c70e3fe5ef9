package wasm

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/tetratelabs/wazero"

	"github.com/trellismq/trellis/sdk/artefact"
)

// The guests of one module share its compiled code and its metered bytes. Memory, fuel and grants belong to an
// instance, which host functions find in the context of each call.

// compiledCode is the machine code of a module, with the host functions that it imports.
type compiledCode struct {
	runtime wazero.Runtime
	module  wazero.CompiledModule
	cache   wazero.CompilationCache // owns the machine code; nil if the runtime does
	// imports is set when the module calls functions of the host.
	imports bool
}

// codeKey is all that compiledCode depends on.
type codeKey struct {
	sum      artefact.Sum
	short    bool
	memory   int64 // wazero applies the limit when it decodes the module
	hasFiles bool  // which selects the file functions of WASI
	cacheDir string
	private  *guest // set if the code must not be shared
}

func (g *guest) codeKey(short bool) codeKey {
	key := codeKey{
		sum: g.sum, short: short, memory: g.limits.memory, hasFiles: g.grants.files.given(), cacheDir: g.cacheDir(),
	}
	hasStubs := len(g.missing) > 0 // in place of the host functions that it has no grant for
	if hasStubs || g.sum == (artefact.Sum{}) {
		key.private = g
	}
	return key
}

// sharedCode is the code of one key, which is closed with its last user.
type sharedCode struct {
	key       codeKey
	users     int // guarded by codeInUse
	compiling sync.Mutex
	code      atomic.Pointer[compiledCode] // nil until it is compiled
}

// codeInUse has the code of all programs of this process.
var codeInUse = struct {
	sync.Mutex
	byKey map[codeKey]*sharedCode
}{byKey: make(map[codeKey]*sharedCode)}

// holdCode adds a user to the code of a key. The caller must release it.
func holdCode(key codeKey) *sharedCode {
	codeInUse.Lock()
	defer codeInUse.Unlock()
	s := codeInUse.byKey[key]
	if s == nil {
		s = &sharedCode{key: key}
		codeInUse.byKey[key] = s
	}
	s.users++
	return s
}

// compileOnce calls compile, unless that has succeeded for another user.
func (s *sharedCode) compileOnce(compile func() (*compiledCode, error)) error {
	s.compiling.Lock()
	defer s.compiling.Unlock()
	if s.code.Load() != nil {
		return nil
	}
	code, err := compile()
	s.code.Store(code)
	return err
}

func (s *sharedCode) release() error {
	codeInUse.Lock()
	s.users--
	unused := s.users == 0
	if unused {
		delete(codeInUse.byKey, s.key)
	}
	codeInUse.Unlock()
	code := s.code.Load()
	if !unused || code == nil {
		return nil
	}
	err := code.runtime.Close(context.Background())
	if code.cache != nil {
		err = errors.Join(err, code.cache.Close(context.Background()))
	}
	return err
}

// meteredBytes are the forms of a module that can be compiled. They are immutable once they are shared.
type meteredBytes struct {
	metered []byte // the module with its fuel counter
	sliced  []byte // the same with its fuel in slices
}

// meteredInUse has a weak.Pointer[meteredBytes] for each artefact.Sum. A guest is never closed, so the garbage
// collector decides when they are unused.
var meteredInUse sync.Map

// intern returns the equal bytes that another guest of a module has, or else m.
func (m *meteredBytes) intern(sum artefact.Sum) *meteredBytes {
	if known, found := meteredInUse.Load(sum); found {
		other := known.(weak.Pointer[meteredBytes]).Value()
		if other != nil && bytes.Equal(other.sliced, m.sliced) {
			return other
		}
	}
	pointer := weak.Make(m)
	meteredInUse.Store(sum, pointer)
	runtime.AddCleanup(m, func(sum artefact.Sum) { meteredInUse.CompareAndDelete(sum, pointer) }, sum)
	return m
}
