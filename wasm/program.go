package wasm

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	goruntime "runtime"
	"strings"
	"sync"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"

	"github.com/trellismq/trellis/internal/base/budget"
)

// program is a guest with its compiled code. It is safe for concurrent use.
type program struct {
	*guest
	*compiledCode
	// short is set when its fuel is not in slices.
	short bool
	// instanceCost is the memory of a new instance.
	instanceCost int64

	release func() error // ends its use of the code and of the cache's folder, and returns the memory to its budget
}

// compile makes a program, which the caller closes. A cache that cannot be written or read costs only time.
func (g *guest) compile(ctx context.Context) (*program, error) {
	if g.script != nil {
		return g.script.interpreter.programFor(g)
	}
	return g.compileModule(ctx, g.metered, g.short)
}

// compileModule is compile for one of the guest's metered modules. A tenant pays in full for code that it shares, so
// that its charge does not depend on what others deploy or remove.
func (g *guest) compileModule(ctx context.Context, module []byte, short bool) (*program, error) {
	payer := budget.From[budget.Payer](ctx)
	lease := payer.NewLease()
	err := lease.Take(g.cost.Module + g.cost.Code)
	if err != nil {
		return nil, err
	}
	dir, releaseCache := g.holdCache()
	shared := holdCode(g.codeKey(short))
	p := &program{guest: g, short: short, instanceCost: g.cost.Instance + g.cost.Memory}
	p.release = sync.OnceValue(func() error {
		defer releaseCache()
		defer lease.Release()
		return shared.release()
	})
	if shared.code.Load() == nil {
		ctx = experimental.WithCompilationWorkers(ctx, g.compilerThreads(payer))
		err = payer.Compile(ctx, g.cost.Scratch+g.cost.Function, func() error {
			return shared.compileOnce(func() (*compiledCode, error) { return g.compileCached(ctx, dir, module) })
		})
	}
	if err == nil {
		p.compiledCode = shared.code.Load()
		err = p.correctCharge(lease)
	}
	if err != nil {
		return nil, errors.Join(err, p.release())
	}
	return p, nil
}

// correctCharge replaces the estimate of the machine code with its size.
func (p *program) correctCharge(lease *budget.Lease) error {
	size, known := codeSize(p.module)
	if !known {
		return nil
	}
	if size <= p.cost.Code {
		lease.Return(p.cost.Code - size)
		return nil
	}
	return lease.Take(size - p.cost.Code)
}

// compileCached compiles with the cache in dir, which is empty for none.
func (g *guest) compileCached(ctx context.Context, dir string, module []byte) (*compiledCode, error) {
	config := g.configured(wazero.NewRuntimeConfig())
	if dir == "" {
		return g.compileWith(ctx, config, module)
	}
	cache, cacheErr := wazero.NewCompilationCacheWithDir(dir)
	if cacheErr == nil {
		var code *compiledCode
		code, cacheErr = g.compileWith(ctx, config.WithCompilationCache(cache), module)
		if cacheErr == nil {
			code.cache = cache
			g.caching.Do(g.keepMetered)
			return code, nil
		}
		_ = cache.Close(ctx) // it cannot fail
	}
	// wazero does not tell cache errors from others: the cache is the cause if compiling works without it.
	code, err := g.compileWith(ctx, config, module)
	if err == nil {
		g.cacheWarning.Do(func() {
			g.log.Warn("The cache of compiled modules cannot be used; the module is compiled at every start",
				"dir", dir, "error", cacheErr)
		})
	}
	return code, err
}

func (g *guest) compileWith(ctx context.Context, config wazero.RuntimeConfig, module []byte) (*compiledCode, error) {
	code := &compiledCode{runtime: wazero.NewRuntimeWithConfig(ctx, config)}
	var err error
	code.module, err = code.runtime.CompileModule(ctx, module)
	if err == nil {
		imported := code.module.ImportedFunctions()
		code.imports = len(imported) > 0
		err = g.provide(ctx, code.runtime, imported)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("compile: %w", err), code.runtime.Close(ctx))
	}
	if isInterpreted(code.module) {
		g.interpreterWarning.Do(func() {
			g.log.Warn("The WASM module runs in the interpreter, about 40 times slower than compiled code: "+
				"executable memory is denied (as by systemd's MemoryDenyWriteExecute), or the platform has no compiler",
				"platform", goruntime.GOOS+"/"+goruntime.GOARCH)
		})
	}
	return code, nil
}

// isInterpreted reports whether wazero chose its interpreter for a module. wazero falls back silently and has no API
// that tells, so this looks at the type of the module's engine; a test pins that for the version in use.
func isInterpreted(module wazero.CompiledModule) bool {
	engine := reflect.Indirect(reflect.ValueOf(module)).FieldByName("compiledEngine")
	return engine.Kind() == reflect.Interface && strings.Contains(engine.Elem().Type().String(), "interpreter.")
}

// codeSize returns the bytes of machine code in a module's engine, which has no other guest. wazero has no API that
// tells; a test pins these fields for the version in use.
func codeSize(module wazero.CompiledModule) (size int64, known bool) {
	field := func(v reflect.Value, name string) reflect.Value {
		for v.Kind() == reflect.Interface || v.Kind() == reflect.Pointer {
			v = v.Elem()
		}
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		return v.FieldByName(name)
	}
	modules := field(field(reflect.ValueOf(module), "compiledEngine"), "compiledModules")
	if modules.Kind() != reflect.Map {
		return 0, false
	}
	for all := modules.MapRange(); all.Next(); {
		code := field(field(field(all.Value(), "compiledModule"), "executables"), "executable")
		if code.Kind() != reflect.Slice {
			return 0, false
		}
		size += int64(code.Len())
	}
	return size, true
}

// close closes a program whose instances are closed. An interpreter stays open.
func (p *program) close(context.Context) error {
	if p.script != nil {
		return nil
	}
	return p.release()
}
