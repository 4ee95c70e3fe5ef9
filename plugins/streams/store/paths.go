package store

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/sdk/option"
)

// dataPathKeys are the usual names of settings that say where a driver keeps its data. Plugins do not declare theirs.
var dataPathKeys = []string{"dir", "directory", "file", "files", "path"}

// Paths returns the files and directories with the store's data, as they are configured. Internal use: only the store
// commands need it.
func (p *Planned) Paths() (paths []string) {
	if p.external {
		return nil
	}
	if p.path() != "" {
		paths = append(paths, p.path())
	}
	return appendDataPaths(paths, p.written)
}

func appendDataPaths(paths []string, block *option.Value) []string {
	if block == nil {
		return paths
	}
	for _, f := range block.Fields {
		isPath := f.Value.Kind == option.String && slices.Contains(dataPathKeys, strings.ToLower(f.Key))
		if isPath && !slices.Contains(paths, f.Value.Text) {
			paths = append(paths, f.Value.Text)
		}
		paths = appendDataPaths(paths, f.Value)
	}
	return paths
}

// IsShared reports whether other servers of the cluster can open the store too. Internal use: only the store commands
// need it.
func (p *Planned) IsShared() bool { return p.shared }

// Find returns a store of the plan, or the implicit one even if it is not in use, or nil. Internal use: only the store
// commands need it.
func (p *Plan) Find(name string) *Planned {
	if p.dir == "" {
		return p.find(name)
	}
	return p.includeImplicit().find(name)
}

// LocalDefault returns the default store or, if that is shared, the one that gets replicated streams. It may return "".
// Internal use: only the store commands need it.
func (p *Plan) LocalDefault() string { return p.localOf(Default) }

// recordWorkdir notes in the store directory where relative paths start.
func (s *Stores) recordWorkdir() {
	if s.plan.dir == "" {
		return
	}
	record := storedir.Workdir{Dir: absolute("."), File: absolute(s.plan.configFile), StoreDir: absolute(s.plan.dir)}
	if err := record.Save(); err != nil {
		s.log.Warn("Cannot record the working directory for the store commands", "error", err)
	}
}
