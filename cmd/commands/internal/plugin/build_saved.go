package plugin

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/trellismq/trellis/internal/base/fsync"
)

// savedFiles are the results of the previous build.
type savedFiles []savedFile

type savedFile struct {
	path    string
	content []byte
	mode    fs.FileMode
}

// saveFiles reads those of the files that exist.
func saveFiles(paths ...string) (saved savedFiles, err error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		saved = append(saved, savedFile{path, content, info.Mode().Perm()})
	}
	return saved, nil
}

// restore writes back the files that have changed.
func (saved savedFiles) restore() error {
	for _, f := range saved {
		if now, err := os.ReadFile(f.path); err == nil && bytes.Equal(now, f.content) {
			continue
		}
		if err := fsync.WriteFile(f.path, f.content, f.mode); err != nil {
			return fmt.Errorf("restoring the previous build: %w", err)
		}
	}
	return nil
}
