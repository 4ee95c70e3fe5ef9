package host

import (
	"errors"
	"os"

	"github.com/trellismq/trellis/sdk/artefact"
)

// unchangedModule returns the running plugin if loading a WASM file would only yield it again, and otherwise nil.
// Loading meters the module, and runs it if it has no manifest. fresh has not been loaded.
func (p *Plugins) unchangedModule(fresh *Plugin) *Plugin {
	p.mu.Lock()
	known, renewed := p.loaded[fresh.Name], p.renewed[fresh.Name]
	p.mu.Unlock()
	if known == nil || fresh.Runtime != "wasm" || fresh.source.Content != "" || known.needsRestart() {
		return nil
	}
	assumed := &Plugin{Plugin: known.Plugin, Runtime: fresh.Runtime, Location: fresh.Location}
	if origin(assumed, fresh.source.Settings, renewed) != known.Origin || known.Optional != fresh.Optional {
		return nil
	}
	// A manifest beside the module can change on its own.
	if _, err := artefact.ReadManifest(fresh.Location); !errors.Is(err, artefact.ErrNoManifest) {
		return nil
	}
	if file, err := os.Stat(fresh.Location); err != nil || !file.Mode().IsRegular() {
		return nil
	}
	if sum, err := fresh.source.Digest(); err != nil || sum != known.loadedVersion().sum {
		return nil
	}
	return known
}
