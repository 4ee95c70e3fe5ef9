package wasm

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	goruntime "runtime"
	"strings"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
)

// program is a guest that is compiled. It is safe for concurrent use.
type program struct {
	*guest
	runtime wazero.Runtime
	module  wazero.CompiledModule
	// imports is set when the guest calls functions of the host.
	imports bool
	// short is set when its fuel is not in slices.
	short bool
}

// compile makes a program, which the caller closes. A cache that cannot be written or read costs only time.
func (g *guest) compile(ctx context.Context) (*program, error) {
	if g.script != nil {
		return g.script.interpreter.programFor(ctx, g)
	}
	return g.compileModule(ctx, g.metered, g.short)
}

// compileModule is compile for one of the guest's metered modules.
func (g *guest) compileModule(ctx context.Context, module []byte, short bool) (*program, error) {
	config := g.configured(wazero.NewRuntimeConfig())
	if g.cache == "" {
		return g.compileWith(ctx, config, module, short)
	}
	dir := filepath.Join(g.cache, "wasm")
	cache, cacheErr := wazero.NewCompilationCacheWithDir(dir)
	if cacheErr == nil {
		var p *program
		p, cacheErr = g.compileWith(ctx, config.WithCompilationCache(cache), module, short)
		if cacheErr == nil {
			return p, nil
		}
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
	var err error
	ctx = experimental.WithCompilationWorkers(ctx, goruntime.GOMAXPROCS(0))
	p.module, err = p.runtime.CompileModule(ctx, module)
	if err == nil {
		imported := p.module.ImportedFunctions()
		p.imports = len(imported) > 0
		err = g.grants.provide(ctx, p.runtime, imported)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("compile: %w", err), p.close(ctx))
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

// close ends the program and all instances of it. An interpreter is shared, and stays.
func (p *program) close(ctx context.Context) error {
	if p.script != nil {
		return nil
	}
	return p.runtime.Close(ctx)
}
