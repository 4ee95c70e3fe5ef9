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

// program is a compiled guest. It is safe for concurrent use.
type program struct {
	*guest
	runtime wazero.Runtime
	module  wazero.CompiledModule
	// imports is set when the guest calls functions of the host.
	imports bool
	// short is set when its fuel is not in slices.
	short bool
	// instanceCost is the memory of a new instance.
	instanceCost int64

	cache   wazero.CompilationCache // owns the compiled code; nil if the runtime does
	release func()                  // returns the memory to its budget, and the folder of the cache
}

// compile makes a program, which the caller closes. A cache that cannot be written or read costs only time.
func (g *guest) compile(ctx context.Context) (*program, error) {
	if g.script != nil {
		return g.script.interpreter.programFor(g)
	}
	return g.compileModule(ctx, g.metered, g.short)
}

// compileModule is compile for one of the guest's metered modules.
func (g *guest) compileModule(ctx context.Context, module []byte, short bool) (*program, error) {
	payer := budget.From[budget.Payer](ctx)
	lease := payer.NewLease()
	err := lease.Take(g.cost.Module + g.cost.Code)
	if err != nil {
		return nil, err
	}
	dir, releaseCache := g.holdCache()
	release := func() {
		lease.Release()
		releaseCache()
	}
	ctx = experimental.WithCompilationWorkers(ctx, g.compilerThreads(payer))
	var p *program
	err = payer.Compile(ctx, g.cost.Scratch+g.cost.Function, func() (err error) {
		p, err = g.compileCached(ctx, dir, module, short)
		return err
	})
	if err == nil {
		err = p.correctCharge(ctx, lease)
	}
	if err != nil {
		release()
		return nil, err
	}
	p.release = sync.OnceFunc(release)
	return p, nil
}

// correctCharge replaces the estimate of the machine code with its size. If the budget refuses, it closes the runtime.
func (p *program) correctCharge(ctx context.Context, lease *budget.Lease) error {
	size, known := codeSize(p.module)
	if !known {
		return nil
	}
	if size <= p.cost.Code {
		lease.Return(p.cost.Code - size)
		return nil
	}
	err := lease.Take(size - p.cost.Code)
	if err != nil {
		return errors.Join(err, p.closeRuntime(ctx))
	}
	return nil
}

// compileCached compiles with the cache in dir, which is empty for none.
func (g *guest) compileCached(ctx context.Context, dir string, module []byte, short bool) (*program, error) {
	config := g.configured(wazero.NewRuntimeConfig())
	if dir == "" {
		return g.compileWith(ctx, config, module, short)
	}
	cache, cacheErr := wazero.NewCompilationCacheWithDir(dir)
	if cacheErr == nil {
		var p *program
		p, cacheErr = g.compileWith(ctx, config.WithCompilationCache(cache), module, short)
		if cacheErr == nil {
			p.cache = cache
			g.caching.Do(g.keepMetered)
			return p, nil
		}
		_ = cache.Close(ctx) // it cannot fail
	}
	// wazero does not tell cache errors from others: the cache is the cause if compiling works without it.
	p, err := g.compileWith(ctx, config, module, short)
	if err == nil {
		g.cacheWarning.Do(func() {
			g.log.Warn("The cache of compiled modules cannot be used; the module is compiled at every start",
				"dir", dir, "error", cacheErr)
		})
	}
	return p, err
}

func (g *guest) compileWith(
	ctx context.Context, config wazero.RuntimeConfig, module []byte, short bool,
) (*program, error) {
	p := &program{guest: g, short: short, runtime: wazero.NewRuntimeWithConfig(ctx, config)}
	p.instanceCost = g.cost.Instance + g.cost.Memory
	var err error
	p.module, err = p.runtime.CompileModule(ctx, module)
	if err == nil {
		imported := p.module.ImportedFunctions()
		p.imports = len(imported) > 0
		err = g.provide(ctx, p.runtime, imported)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("compile: %w", err), p.runtime.Close(ctx))
	}
	if isInterpreted(p.module) {
		g.interpreterWarning.Do(func() {
			g.log.Warn("The WASM module runs in the interpreter, about 40 times slower than compiled code: "+
				"executable memory is denied (as by systemd's MemoryDenyWriteExecute), or the platform has no compiler",
				"platform", goruntime.GOOS+"/"+goruntime.GOARCH)
		})
	}
	return p, nil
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

// close closes the program and its instances. An interpreter is shared, and stays open.
func (p *program) close(ctx context.Context) error {
	if p.script != nil {
		return nil
	}
	defer p.release()
	return p.closeRuntime(ctx)
}

func (p *program) closeRuntime(ctx context.Context) error {
	err := p.runtime.Close(ctx)
	if p.cache != nil {
		err = errors.Join(err, p.cache.Close(ctx))
	}
	return err
}
