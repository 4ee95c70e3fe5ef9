package wasm

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// The limits of a guest's log output.
const (
	linesPerSecond = 100
	maxLine        = 4 << 10
)

// hostState is the host-side state that all instances of an open guest share.
type hostState struct {
	host   host.Host
	grants grants
	files  fileSystem // nil when none are granted
	shadow bool       // the guest is in a shadow run, and what it counts is discarded
	// contract is that of the driver. It is zero while the guest only describes itself.
	contract frame.Contract
	// secrets redacts the secret settings in the guest's output. It is nil until the guest has settings.
	secrets *strings.Replacer

	payer      budget.Payer
	operator   *budget.Account // pays for the instances of the operator's transform script; otherwise nil
	stateLease *budget.Lease   // pays for state
	instances  atomic.Int64
	serving    atomic.Bool // the transform has been opened

	mu     sync.Mutex                   // guards all below
	state  map[string]map[string][]byte // by account and key
	size   int64                        // of state
	second time.Time                    // the start of the current rate limit window
	lines  int
}

// shadowHost is the host of a transform, which knows whether that is in a shadow run.
type shadowHost interface{ Shadow() bool }

func newHostState(h host.Host, g grants) (*hostState, error) {
	s := &hostState{host: h, grants: g, state: make(map[string]map[string][]byte)}
	if run, ok := h.(shadowHost); ok {
		s.shadow = run.Shadow()
	}
	var err error
	if g.files.folder != "" {
		s.files, err = os.OpenRoot(g.files.folder)
		if err != nil {
			return nil, fmt.Errorf("granted folder: %w", err)
		}
	} else if g.files.given() {
		s.files, err = newSingles(g.files.singles)
		if err != nil {
			return nil, fmt.Errorf("granted file: %w", err)
		}
	}
	return s, nil
}

func (s *hostState) close() error {
	if s.files == nil {
		return nil
	}
	return s.files.Close()
}

// redact removes the secret settings from a guest's text.
func (s *hostState) redact(text string) string {
	if s.secrets == nil {
		return text
	}
	return s.secrets.Replace(text)
}

// log logs a line from the guest, subject to the rate limit.
func (s *hostState) log(level slog.Level, line []byte, attributes ...any) {
	now := time.Now()
	s.mu.Lock()
	if now.Sub(s.second) > time.Second {
		s.second, s.lines = now, 0
	}
	s.lines++
	lines := s.lines
	s.mu.Unlock()
	switch {
	case lines < linesPerSecond:
		text := s.redact(string(bytes.ToValidUTF8(line[:min(len(line), maxLine)], []byte("?"))))
		s.host.Log().Log(context.Background(), level, text, redact.Attributes(attributes, s.secrets)...)
	case lines == linesPerSecond:
		s.host.Log().Warn("the module exceeds its log rate limit, dropping lines for one second")
	}
}

// provide adds the host functions that a module imports to a runtime. Their grants are already checked. With granted
// files, guests also get wazero's own file functions.
func (g *guest) provide(ctx context.Context, runtime wazero.Runtime, imported []api.FunctionDefinition) error {
	own, err := g.grants.runtimeWASI(ctx, runtime)
	if err != nil {
		return err
	}
	modules := make(map[string]wazero.HostModuleBuilder)
	for _, f := range imported {
		module, name, _ := f.Import()
		known, _ := functionNamed(module, name)
		if modules[module] == nil {
			modules[module] = runtime.NewHostModuleBuilder(module)
		}
		run := known.run
		if slices.Contains(g.missing, known.grant) { // only in a guest that describes itself
			run = func(*instance, []uint64) { panic(fmt.Errorf("%s needs the grant %s", name, known.grant)) }
		}
		if module == moduleWASI && own[name] != nil && isFileFunction(name) {
			f = own[name] // a guest that imports it with other parameters does not start
			call := f.GoFunction().(api.GoModuleFunction)
			run = func(i *instance, stack []uint64) { call.Call(i.ctx, i.module, stack) }
		}
		modules[module].NewFunctionBuilder().
			WithGoModuleFunction(hosted(run), f.ParamTypes(), f.ResultTypes()).Export(name)
	}
	for _, b := range modules {
		if _, err := b.Instantiate(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runtimeWASI returns wazero's own WASI functions by name, or nil without granted files.
func (g *grants) runtimeWASI(ctx context.Context, runtime wazero.Runtime) (map[string]api.FunctionDefinition, error) {
	if !g.files.given() {
		return nil, nil
	}
	compiled, err := wasi_snapshot_preview1.NewBuilder(runtime).Compile(ctx)
	if err != nil {
		return nil, err
	}
	return compiled.ExportedFunctions(), compiled.Close(ctx)
}

// hosted wraps a host function for wazero, and enforces the call's timeout.
func hosted(run func(i *instance, stack []uint64)) api.GoModuleFunc {
	return func(ctx context.Context, module api.Module, stack []uint64) {
		i := ctx.Value(instanceKey{}).(*instance)
		if i.module == nil { // during instantiation
			i.module, i.memory = module, module.Memory()
		}
		now := time.Now()
		if i.deadline.IsZero() {
			i.deadline = now.Add(i.program.limits.timeout + i.extraTime)
		} else if now.After(i.deadline) {
			panic(ErrTime)
		}
		run(i, stack)
	}
}
