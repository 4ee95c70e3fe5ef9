package process

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

// Programs is the runtime of programs that the broker starts. It is safe for concurrent use.
type Programs struct {
	timing timing
	mu     sync.Mutex                   // guards known
	known  map[string]artefact.Manifest // manifests requested from programs, by keyOf
}

// NewPrograms makes the runtime.
func NewPrograms() *Programs { return &Programs{timing: defaultTiming} }

var (
	argsOption = option.Texts("args").
			Doc("Arguments of the program.")
	envOption = option.TextMap("env").Secret().
			Doc("The plugin's complete environment. Pass secrets as $NAME references.")
	memoryOption = option.Size("memory").
			Doc("Maximum data size of the process.")
	filesOption = option.Number("open_files").Unit("files").
			Doc("Maximum open file descriptors.")
	limitsOption = option.Block("limits", option.NewTable(memoryOption, filesOption)).
			Doc("Resource limits, enforced on Linux.")
	startOption = option.Duration("start_timeout").Default(defaultTiming.start).
			Doc("Timeout for starting the process and opening the driver.")

	programTable = option.NewTable(artefact.SumOption, argsOption, envOption, limitsOption, startOption)
)

// Name returns the configuration key.
func (*Programs) Name() string { return "process" }

// Options returns the options of a program in the configuration.
func (*Programs) Options() *option.Table { return programTable }

// Inspect reads the manifest beside a program.
func (*Programs) Inspect(a *artefact.Artefact) (artefact.Manifest, error) {
	if _, err := locate(a); err != nil {
		return artefact.Manifest{}, err
	}
	return artefact.ReadManifest(a.Location)
}

// Load loads a program as a plugin. It is started to describe itself, once for each version of its file.
func (r *Programs) Load(ctx context.Context, a *artefact.Artefact) (*artefact.Plugin, error) {
	file, err := locate(a)
	if err != nil {
		return nil, err
	}
	where := newProgram(a, file)
	where.onManifest = func(sum artefact.Sum, m artefact.Manifest) { r.remember(where.keyOf(sum), m) }
	p := &source{endpoint: where, timing: r.timing, log: a.Log}
	p.timing.start = startOption.Get(a.Settings)
	filed, err := artefact.ReadManifest(a.Location)
	hasFile := err == nil
	if !hasFile && err != artefact.ErrNoManifest {
		return nil, fmt.Errorf("%s: %w", p.endpoint, err)
	}
	m, err := r.ask(ctx, where, p.timing)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.endpoint, err)
	}
	if hasFile && !sameManifest(filed, m) {
		a.Log.Warn("The manifest file differs from the program's own manifest, which is used. "+
			"Replace or delete the file, since `trellis -t` reads it", "file", artefact.ManifestFile(a.Location))
	}
	return p.load(m, file.sum), nil
}

func sameManifest(a, b artefact.Manifest) bool {
	first, _ := json.Marshal(a) // both were read from JSON
	second, _ := json.Marshal(b)
	return bytes.Equal(first, second)
}

// ask returns the manifest of a program.
func (r *Programs) ask(ctx context.Context, p *program, t timing) (artefact.Manifest, error) {
	key := p.keyOf(p.file.sum)
	r.mu.Lock()
	m, known := r.known[key]
	r.mu.Unlock()
	if known {
		return m, nil
	}
	return ask(ctx, p, t)
}

// maxKnown limits the remembered manifests. A program whose manifest was dropped is asked again.
const maxKnown = 256

func (r *Programs) remember(key string, m artefact.Manifest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known == nil || len(r.known) >= maxKnown {
		r.known = make(map[string]artefact.Manifest)
	}
	r.known[key] = m
}

// keyOf returns the key in Programs.known of a version of the program's file. A new manifest file also makes a new
// version, since the program may be a script that runs another one.
func (p *program) keyOf(sum artefact.Sum) string {
	filed, _ := os.ReadFile(artefact.ManifestFile(p.path)) // there may be none
	return fmt.Sprintf("%s %x %q", sum, sha256.Sum256(filed), p.args)
}

func newProgram(a *artefact.Artefact, file *programFile) *program {
	p := &program{
		path: a.Location, args: argsOption.Get(a.Settings), env: envOption.Get(a.Settings),
		timeout: startOption.Get(a.Settings), log: a.Log,
		privacy: &privacy{redactors: []*strings.Replacer{a.Settings.Redactor()}},
		file:    file,
	}
	if l := limitsOption.Get(a.Settings); l != nil {
		p.limits = limits{memory: memoryOption.Get(l), files: filesOption.Get(l)}
	}
	return p
}
