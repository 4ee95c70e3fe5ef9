package gotool

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Command returns the go command with some arguments, and makes the cached result of the calling test depend on every
// file of its module. Call it from a test, since go test does not record what TestMain opens.
func Command(args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	if err := walkSources(); err != nil {
		cmd.Err = fmt.Errorf("listing the module's sources: %w", err)
	}
	return cmd
}

// walkSources opens each folder of the module. For a folder, go test records the name, size and time of every entry.
func walkSources() error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // another test's temporary folder
			return nil
		case err != nil:
			return err
		case entry.IsDir() && path != root && hasNoSources(entry.Name()):
			return fs.SkipDir
		}
		return nil
	})
}

func hasNoSources(folder string) bool {
	return strings.HasPrefix(folder, ".") || folder == "bin" || folder == "node_modules" || folder == "target"
}

// ModuleRoot returns the folder of the module whose tests run.
func ModuleRoot() (string, error) {
	here, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir := here; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("no go.mod in or above %s", here)
		}
	}
}
