package wasm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Runtime runs guests. It is immutable and safe for concurrent use; the zero Runtime is ready.
type Runtime struct{}

// Name returns the configuration key that names a module.
func (Runtime) Name() string { return "wasm" }

var optionsTable = option.NewTable(artefact.SumOption, limitsOption, grantsOption).Preflight(checkGrantedFiles)

// Options returns the options of a module in the configuration.
func (Runtime) Options() *option.Table { return optionsTable }

// Inspect reads the manifest in or beside a module. If there is none, it returns artefact.ErrNoManifest, and only Load
// can describe the module.
func (Runtime) Inspect(a *artefact.Artefact) (artefact.Manifest, error) {
	module, _, err := readModule(a)
	if err != nil {
		return artefact.Manifest{}, err
	}
	return inspect(a, module)
}

// maxModuleSize is the largest module file in bytes. A module is held in memory several times while it is loaded.
const maxModuleSize = 128 << 20

// readModule reads a module, and checks its format.
func readModule(a *artefact.Artefact) ([]byte, artefact.Sum, error) {
	module, sum, err := readFile(a)
	if err != nil {
		return nil, sum, err
	}
	if err := checkFormat(module); err != nil {
		return nil, sum, fmt.Errorf("%s: %w", a.Location, err)
	}
	return module, sum, nil
}

// readFile checks the size of a module's file before it reads it.
func readFile(a *artefact.Artefact) ([]byte, artefact.Sum, error) {
	if a.Content != "" {
		return a.Read()
	}
	switch file, err := os.Stat(a.Location); {
	case err != nil: // Read reports it
	case !file.Mode().IsRegular():
		return nil, artefact.Sum{}, fmt.Errorf("%s: %w: it is not a regular file", a.Location, ErrGuest)
	case file.Size() > maxModuleSize:
		return nil, artefact.Sum{}, fmt.Errorf("%s: %w: the file is too large: it has %d bytes, the limit is %d MiB",
			a.Location, ErrGuest, file.Size(), maxModuleSize>>20)
	}
	return a.Read()
}

func inspect(a *artefact.Artefact, module []byte) (artefact.Manifest, error) {
	m, err := manifestIn(module)
	if errors.Is(err, artefact.ErrNoManifest) && a.Content == "" {
		m, err = artefact.ReadManifest(a.Location)
	}
	if err != nil {
		return m, fmt.Errorf("%s: %w", a.Location, err)
	}
	return m, nil
}

// Load loads a module as a plugin. One without a manifest is run to describe itself.
func (Runtime) Load(ctx context.Context, a *artefact.Artefact) (*artefact.Plugin, error) {
	p, sum, err := readPlugin(ctx, a)
	if err != nil {
		return nil, err
	}
	made := &artefact.Plugin{Manifest: p.manifest, Sum: sum, Grants: p.grants.list(), Status: p.status}
	if p.manifest.Auth != nil {
		made.Auth = &authDriver{p}
	}
	if p.manifest.Storage != nil {
		d := &storageDriver{plugin: p}
		made.Storage, made.Restart = d, func(ctx context.Context) error { return d.restart(ctx, a) }
	}
	if d := p.manifest.Transform; d != nil {
		shown := *d
		if shown.State == transform.Stateful {
			shown.Reads |= transform.Account
		}
		p.grants.applyTo(&shown)
		made.Manifest.Transform = &shown
		made.Transform = &transformDriver{plugin: p, description: shown}
	}
	return made, nil
}

// Describe checks a module as Load does, and returns its manifest, even if the module lacks grants. If it must be run
// to describe itself, a call of a function without its grant fails.
func (Runtime) Describe(ctx context.Context, a *artefact.Artefact) (artefact.Manifest, error) {
	g, module, err := readGuest(ctx, a)
	if err != nil {
		return artefact.Manifest{}, err
	}
	p, err := newPlugin(ctx, a, g, module)
	return p.manifest, err
}

// readPlugin reads a module's current file and its manifest.
func readPlugin(ctx context.Context, a *artefact.Artefact) (*plugin, artefact.Sum, error) {
	g, module, err := readGuest(ctx, a)
	if err != nil {
		return nil, artefact.Sum{}, err
	}
	if err := missingGrantsError(a, g.missing); err != nil {
		return nil, g.sum, err
	}
	p, err := newPlugin(ctx, a, g, module)
	return p, g.sum, err
}

// readGuest reads a module's current file, and checks it.
func readGuest(ctx context.Context, a *artefact.Artefact) (g *guest, module []byte, err error) {
	module, sum, err := readModule(a)
	if err != nil {
		return nil, nil, err
	}
	g, err = newGuest(ctx, a, module, sum)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", a.Location, err)
	}
	return g, module, nil
}

// newPlugin gives a guest its manifest.
func newPlugin(ctx context.Context, a *artefact.Artefact, g *guest, module []byte) (p *plugin, err error) {
	p = &plugin{guest: g, opened: make(map[*opened]struct{}), since: time.Now()}
	p.manifest, err = inspect(a, module)
	if errors.Is(err, artefact.ErrNoManifest) {
		p.manifest, err = p.describe(ctx)
	}
	return p, err
}
