package script

import (
	"context"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/wasm"
)

// Runtime loads scripts as drivers. The zero Runtime is ready, and safe for concurrent use.
type Runtime struct{}

// Name returns the key under which a configuration names a script.
func (Runtime) Name() string { return "script" }

// Options describes what can be written beside a script, which is the same as beside a WASM module.
func (Runtime) Options() *option.Table { return wasm.Runtime{}.Options() }

// Inspect bundles a script without running it, and returns its manifest.
func (Runtime) Inspect(a *artefact.Artefact) (artefact.Manifest, error) {
	p, err := load(a)
	if err != nil {
		return artefact.Manifest{}, err
	}
	return p.Manifest, nil
}

// Load bundles a script and returns its plugin, whose digest is that of the bundle. The script first runs when the
// driver is opened.
func (Runtime) Load(_ context.Context, a *artefact.Artefact) (*artefact.Plugin, error) {
	return load(a)
}
