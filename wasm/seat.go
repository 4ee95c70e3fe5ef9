package wasm

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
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

// How much a guest may write to the log.
const (
	linesPerSecond = 100
	maxLine        = 4 << 10
)

// seat is the broker as all instances of an open guest see it together.
type seat struct {
	host   host.Host
	grants grants
	files  reach // nil when none are granted
	shadow bool  // the guest is in a shadow run, and what it counts is discarded
	// contract is that of the driver. It is zero while the guest only describes itself.
	contract frame.Contract
	// secrets removes the secret settings from what the guest says. It is nil before the guest has any.
	secrets *strings.Replacer

	payer      budget.Payer
	stateLease *budget.Lease // pays for state
	instances  atomic.Int64
	serving    atomic.Bool // the transform has been opened

	mu     sync.Mutex // guards all below
	state  map[string][]byte
	size   int64     // of state
	second time.Time // when the lines below began to be counted
	lines  int
}

// shadowHost is the host of a transform, which knows whether that is in a shadow run.
type shadowHost interface{ Shadow() bool }

func newSeat(h host.Host, g grants) (*seat, error) {
	s := &seat{host: h, grants: g, state: make(map[string][]byte)}
	if run, ok := h.(shadowHost); ok {
		s.shadow = run.Shadow()
	}
	var err error
	if g.files.folder != "" {
		if s.files, err = os.OpenRoot(g.files.folder); err != nil {
			return nil, fmt.Errorf("granted folder: %w", err)
		}
	} else if g.files.given() {
		if s.files, err = newSingles(g.files.singles); err != nil {
			return nil, fmt.Errorf("granted file: %w", err)
		}
	}
	return s, nil
}

func (s *seat) close() error {
	if s.files == nil {
		return nil
	}
	return s.files.Close()
}

// redact removes the secret settings from a text of the guest's.
func (s *seat) redact(text string) string {
	if s.secrets == nil {
		return text
	}
	return s.secrets.Replace(text)
}

// log writes a line of the guest's, unless there were too many.
func (s *seat) log(level slog.Level, line []byte, attributes ...any) {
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

// provide gives a runtime the functions that a module imports. They were found to be granted. With granted files, guests also get the runtime's
// own functions for files.
func (g *grants) provide(ctx context.Context, runtime wazero.Runtime, imported []api.FunctionDefinition) error {
	own, err := g.runtimeWASI(ctx, runtime)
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
		if module == moduleWASI && own[name] != nil && aboutFiles(name) {
			f = own[name] // a guest that imports it with other parameters does not start
			call := f.GoFunction().(api.GoModuleFunction)
			run = func(i *instance, stack []uint64) { call.Call(i.ctx, i.module, stack) }
		}
		modules[module].NewFunctionBuilder().WithGoModuleFunction(hosted(run), f.ParamTypes(), f.ResultTypes()).Export(name)
	}
	for _, b := range modules {
		if _, err := b.Instantiate(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runtimeWASI is the runtime's own functions of WASI by name; none without granted files.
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

// hosted makes a function of the host out of one of ours, that is over when the time of the call is.
func hosted(run func(i *instance, stack []uint64)) api.GoModuleFunc {
	return func(ctx context.Context, module api.Module, stack []uint64) {
		i := ctx.Value(instanceKey{}).(*instance)
		if i.module == nil { // it starts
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
