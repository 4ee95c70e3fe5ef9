package process

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

// Programs is the runtime of programs that the broker starts. It is safe for concurrent use.
type Programs struct {
	pace  pace
	mu    sync.Mutex                   // guards known
	known map[string]artefact.Manifest // what programs without a manifest have said, by what was started
}

// NewPrograms makes the runtime.
func NewPrograms() *Programs { return &Programs{pace: defaultPace} }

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
	startOption = option.Duration("start_timeout").Default(defaultPace.start).
			Doc("Timeout for starting the process and opening the driver.")

	programTable = option.NewTable(artefact.SumOption, argsOption, envOption, limitsOption, startOption)
)

// Name is the key in configurations.
func (*Programs) Name() string { return "process" }

// Options describes what can stand beside that key.
func (*Programs) Options() *option.Table { return programTable }

// Inspect reads the manifest beside a program.
func (*Programs) Inspect(a *artefact.Artefact) (artefact.Manifest, error) {
	if _, err := located(a); err != nil {
		return artefact.Manifest{}, err
	}
	return artefact.ReadManifest(a.Location)
}

// located finds the program as a shell would, and checks what it is.
func located(a *artefact.Artefact) (artefact.Sum, error) {
	path, err := exec.LookPath(a.Location)
	if err != nil {
		return artefact.Sum{}, err
	}
	a.Location = path
	return a.Digest()
}

// Load makes a plugin of a program. One that has no manifest is started to say what it is,
// once for each version of its file.
func (r *Programs) Load(ctx context.Context, a *artefact.Artefact) (*artefact.Plugin, error) {
	sum, err := located(a)
	if err != nil {
		return nil, err
	}
	p := &source{place: newProgram(a), pace: r.pace, log: a.Log}
	p.pace.start = startOption.Get(a.Settings)
	m, err := artefact.ReadManifest(a.Location)
	if err == artefact.ErrNoManifest {
		m, err = r.ask(ctx, p, sum)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.place, err)
	}
	return p.load(m, sum), nil
}

// ask returns what a program without a manifest says of itself.
func (r *Programs) ask(ctx context.Context, p *source, sum artefact.Sum) (artefact.Manifest, error) {
	key := sum.String() + " " + strings.Join(p.place.(*program).args, "\x00")
	r.mu.Lock()
	defer r.mu.Unlock()
	if m, known := r.known[key]; known {
		return m, nil
	}
	m, err := ask(ctx, p.place, p.pace)
	if err == nil {
		if r.known == nil {
			r.known = make(map[string]artefact.Manifest)
		}
		r.known[key] = m
	}
	return m, err
}

func newProgram(a *artefact.Artefact) *program {
	p := &program{
		path: a.Location, args: argsOption.Get(a.Settings), env: envOption.Get(a.Settings),
		timeout: startOption.Get(a.Settings), log: a.Log,
		privacy: &privacy{redactors: []*strings.Replacer{a.Settings.Redactor()}},
		check: func() error {
			if a.Sum == (artefact.Sum{}) {
				return nil
			}
			_, err := a.Digest()
			return err
		},
	}
	if l := limitsOption.Get(a.Settings); l != nil {
		p.limits = limits{memory: memoryOption.Get(l), files: filesOption.Get(l)}
	}
	return p
}
