package wasm

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm/fuel"
)

// Interpreter is a module of the program itself that runs drivers written as scripts. It is compiled when the first
// script is opened, and all scripts share that code. It is safe for concurrent use.
//
// The module is trusted to refuse calls that a script has no grant for. Its mutable state must be in its memory
// between calls, because instances are copied. Besides the guest ABI it exports trellis_backtrace(0) -> address, which
// returns the stack of a call that has trapped, after its length in four bytes. Its stack is the first MiB of
// its memory.
type Interpreter struct {
	module []byte

	mu       sync.Mutex // guards compiled
	compiled *program
}

// NewInterpreter returns the interpreter that a module contains. It does not read the module yet.
func NewInterpreter(module []byte) *Interpreter { return &Interpreter{module: module} }

// Script is a transform or an authenticator for an [Interpreter].
type Script interface {
	// Settings returns what the interpreter is opened with, given the driver's settings as JSON.
	Settings(config []byte, grants []artefact.Grant) []byte
	// Explain turns a failure or a backtrace of the interpreter into text for the log. It also returns the file and
	// line, which a publisher may see.
	Explain(report string) (text, place string)
}

// script is a Script as a guest runs it.
type script struct {
	Script
	interpreter *Interpreter
	// memory is the limit of an instance between calls. During a call it grows by memoryPerByte for each byte of input.
	memory, memoryPerByte int64
	size                  int64 // of a deployed bundle
	// timePerByte extends the timeout of a call for each byte of input.
	timePerByte time.Duration
}

const (
	// scriptFuelPerByte is the default budget of a large message, for a script.
	scriptFuelPerByte = 10 * fuelPerByte
	// scriptMemoryPerByte is enough for a tree of the densest JSON, and for the buffers of input and output.
	scriptMemoryPerByte = 64
	// scriptTimePerByte is about the time that scriptFuelPerByte takes.
	scriptTimePerByte = 4 * time.Microsecond
	// scriptOpenFuel is the budget for parsing a script and running its top level.
	scriptOpenFuel = 10 * longFuel
)

// Load makes a plugin of a script. The artefact has the settings of [Runtime.Options]; its file is not read.
func (in *Interpreter) Load(a *artefact.Artefact, d transform.Description, s Script) (*artefact.Plugin, error) {
	p, err := in.newPlugin(a, s)
	if err != nil {
		return nil, err
	}
	d.State = transform.Stateful // global variables must not carry data from one account to another
	d.Reads |= transform.Account
	p.grants.applyTo(&d)
	p.manifest.Transform = &d
	return &artefact.Plugin{
		Manifest: p.manifest, Grants: p.grants.list(), Status: p.status, Transform: &scriptDriver{p},
	}, nil
}

// LoadAuth is Load for a script that authenticates.
func (in *Interpreter) LoadAuth(a *artefact.Artefact, d auth.Description, s Script) (*artefact.Plugin, error) {
	p, err := in.newPlugin(a, s)
	if err != nil {
		return nil, err
	}
	p.manifest.Auth = &d
	return &artefact.Plugin{
		Manifest: p.manifest, Grants: p.grants.list(), Status: p.status, Auth: scriptAuthDriver{&authDriver{p}},
	}, nil
}

func (in *Interpreter) newPlugin(a *artefact.Artefact, s Script) (*plugin, error) {
	g := &guest{
		name: a.Name, limits: limitsOf(a.Settings), grants: grantsOf(a.Settings), cache: a.Cache, figures: new(figures),
		log: a.Log,
	}
	if g.log == nil {
		g.log = slog.New(slog.DiscardHandler)
	}
	if g.grants.files.given() {
		return nil, errors.New("a script cannot have the grant files; import a JSON file, or use a key-value bucket")
	}
	g.script = &script{Script: s, interpreter: in, memory: g.limits.memory, size: int64(len(a.Content))}
	written := block(a.Settings, limitsOption, limitsTable)
	if !written.Has("timeout") {
		g.script.timePerByte = scriptTimePerByte
	}
	if !written.Has("memory") {
		g.script.memoryPerByte = scriptMemoryPerByte
		g.limits.memory = maxLinearMemory
	}
	if g.limits.fuel == 0 {
		g.scalesFuel = true
		g.limits.fuel = longFuel
	}
	return &plugin{guest: g, since: time.Now(), opened: make(map[*opened]struct{})}, nil
}

// programFor returns the interpreter's compiled code as a program of g. It needs no closing, and no tenant pays
// for it.
func (in *Interpreter) programFor(g *guest) (*program, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.compiled == nil {
		metered, err := fuel.Slice(in.module, startFuel, slice)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrGuest, err)
		}
		// Each instance enforces its own memory limit.
		unlimited := &guest{limits: limits{memory: maxMemory}, cache: g.cache, log: g.log}
		unlimited.sum = sha256.Sum256(in.module)
		unlimited.file, _ = os.Executable() // it only decides how long the code stays in the cache
		unlimited.cost, err = admit(in.module, budget.Payer{})
		if err != nil {
			return nil, err
		}
		in.compiled, err = unlimited.compileModule(context.Background(), metered, false)
		if err != nil {
			return nil, err
		}
	}
	p := *in.compiled
	p.guest = g
	return &p, nil
}
