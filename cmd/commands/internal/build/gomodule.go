package build

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// moduleVersion is a Go module. In the target of a replacement, a Path without a Version is a folder.
type moduleVersion struct{ Path, Version string }

type replacement struct{ Old, New moduleVersion }

// localModule is a Go module in a folder. Its exported fields are those that `go mod edit -json` prints.
type localModule struct {
	Module  moduleVersion
	Go      string
	Require []moduleVersion
	Replace []replacement

	dir  string // absolute
	sums string // its go.sum
}

// readModule reads the Go module whose go.mod is in dir.
func (g goTool) readModule(ctx context.Context, dir string) (*localModule, error) {
	m := &localModule{dir: dir}
	if err := g.query(ctx, dir, m, "mod", "edit", "-json", filepath.Join(dir, "go.mod")); err != nil {
		return nil, err
	}
	sums, err := os.ReadFile(filepath.Join(dir, "go.sum"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	m.sums = string(sums)
	return m, nil
}

// readSource reads the checkout that --source names.
func (g goTool) readSource(ctx context.Context, source string) (*localModule, error) {
	dir, err := abspath.Of(source)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err != nil {
		return nil, fmt.Errorf("--source %s is no checkout of Trellis: %w", source, err)
	}
	m, err := g.readModule(ctx, dir)
	if err != nil {
		return nil, err
	}
	if m.Module.Path != trellisModule {
		return nil, fmt.Errorf("--source %s is no checkout of Trellis: it is the Go module %s", source, m.Module.Path)
	}
	if _, err := os.Stat(filepath.Join(dir, "cmd", "program")); err != nil {
		return nil, fmt.Errorf("--source %s is a version of Trellis without modules: %w", source, err)
	}
	return m, nil
}

// readOutside reads the Go module in or above the folder of an outside package.
func (g goTool) readOutside(ctx context.Context, o outside) (*localModule, error) {
	dir, err := moduleRoot(o.dir)
	if err != nil {
		return nil, fmt.Errorf("--with %v: %w", o, err)
	}
	m, err := g.readModule(ctx, dir)
	if err != nil {
		return nil, err
	}
	if !m.contains(o.path) {
		return nil, fmt.Errorf("--with %v: the import path must begin with %s, the Go module in %s",
			o, m.Module.Path, dir)
	}
	if m.Module.Path == trellisModule {
		return nil, fmt.Errorf("--with %v: that folder is part of Trellis; name the checkout with --source", o)
	}
	if o.dir != dir && o.dir != filepath.Join(dir, strings.TrimPrefix(o.path, m.Module.Path)) {
		return nil, fmt.Errorf("--with %v: that is neither the folder of the package nor of its Go module, %s", o, dir)
	}
	m.Module.Version = o.version
	return m, nil
}

func (m *localModule) contains(importPath string) bool {
	return strings.HasPrefix(importPath+"/", m.Module.Path+"/")
}

// moduleRoot returns the nearest folder with a go.mod, from start upwards.
func moduleRoot(start string) (string, error) {
	if _, err := os.ReadDir(start); err != nil {
		return "", err
	}
	for dir := start; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("there is no go.mod in or above that folder")
		}
	}
}
