package plugin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/wasm"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

// The names of the runtimes that load plugin files.
const (
	wasmRuntime    = "wasm"
	processRuntime = "process"
	scriptRuntime  = "script"
)

// pluginFile is an artefact and the runtime that loads it.
type pluginFile struct {
	*artefact.Artefact
	runtime host.Runtime
}

// openPluginFile selects the runtime for a file by its name. settings are the runtime's, as JSON, or nil.
func openPluginFile(drivers daemon.Drivers, path string, settings []byte, log *slog.Logger) (*pluginFile, error) {
	key := runtimeOf(path)
	for _, runtime := range drivers.Runtimes {
		if runtime.Name() != key {
			continue
		}
		read, err := runtimeSettings(runtime, settings)
		if err != nil {
			return nil, err
		}
		absolute, err := abspath.Of(path)
		if err != nil {
			return nil, err
		}
		a := &artefact.Artefact{
			Name: filepath.Base(path), Location: absolute, Settings: read, Log: log, Cache: node.CacheDir(),
		}
		return &pluginFile{a, runtime}, nil
	}
	return nil, usage.Errorf("%s: this program has no runtime %q", path, key)
}

// runtimeOf returns the key of the runtime for a file.
func runtimeOf(path string) string {
	switch {
	case strings.EqualFold(filepath.Ext(path), ".wasm"):
		return wasmRuntime
	case bundle.IsScript(path) && !isExecutable(path):
		return scriptRuntime
	}
	return processRuntime
}

// isExecutable reports whether a file begins with the name of its interpreter and may be run, as a process plugin
// that is written for Node.js does.
func isExecutable(path string) bool {
	file, err := os.Stat(path)
	if err != nil || !file.Mode().IsRegular() || file.Mode()&0o111 == 0 {
		return false
	}
	text, err := os.ReadFile(path)
	return err == nil && bytes.HasPrefix(text, []byte("#!"))
}

func runtimeSettings(runtime host.Runtime, text []byte) (*option.Settings, error) {
	tree := &option.Value{Kind: option.Map}
	if len(text) > 0 {
		var err error
		tree, err = option.ParseJSON(runtime.Name(), text)
		if err != nil {
			return nil, err
		}
	}
	var report option.Report
	settings := runtime.Options().Read(option.NewNode(runtime.Name(), tree.Pos, tree, &report))
	return settings, report.Err()
}

// load loads the artefact in its runtime.
func (h *pluginFile) load(ctx context.Context) (*artefact.Plugin, error) {
	p, err := h.runtime.Load(ctx, h.Artefact)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", h.Name, err)
	}
	return p, nil
}

// manifest returns the artefact's manifest, and runs the plugin if it has no stored one.
func (h *pluginFile) manifest(ctx context.Context) (artefact.Manifest, error) {
	m, err := h.runtime.Inspect(h.Artefact)
	switch {
	case !errors.Is(err, artefact.ErrNoManifest):
		return m, err
	case h.runtime.Name() == wasmRuntime: // it may need grants, and gets none for this
		return wasm.Runtime{}.Describe(ctx, h.Artefact)
	}
	p, err := h.load(ctx)
	if err != nil {
		return artefact.Manifest{}, err
	}
	return p.Manifest, nil
}
