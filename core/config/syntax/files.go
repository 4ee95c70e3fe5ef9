package syntax

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/sdk/textfile"
)

// maxIncludes bounds how deep files may include files.
const maxIncludes = 100

// Reasons for which a file is not included, besides those of reading it.
var (
	// ErrIncludeCycle: a file includes itself, directly or through others.
	ErrIncludeCycle = errors.New("the file includes itself")
	// ErrIncludeDepth: files include files more than 100 deep.
	ErrIncludeDepth = fmt.Errorf("files include each other more than %d deep", maxIncludes)
)

// maxFileSize bounds one configuration file. It leaves room for some 100,000 preloaded account JWTs.
const maxFileSize = 256 << 20

// ReadFile is os.ReadFile for a configuration file: it refuses one above 256 MiB.
func ReadFile(path string) ([]byte, error) { return textfile.ReadRaw(path, maxFileSize) }

// Decode returns the text of a configuration file in any encoding that [textfile.Decode] reads. Errors are of type
// *fs.PathError.
func Decode(name string, data []byte) (string, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return string(text), nil
}

// Source is where the files of a configuration come from. A nil function finds no file.
type Source struct {
	// Read reads an included file, and ReadValue the file of a ${file:} reference.
	Read, ReadValue func(path string) ([]byte, error)
	// List returns the names in a directory. Those of directories end in a slash.
	List func(dir string) ([]string, error)
}

// NewSource returns a source that reads all files with read, and lists the directories of the file system. If read is
// nil, it has no files.
func NewSource(read func(string) ([]byte, error)) Source {
	if read == nil {
		return Source{}
	}
	return Source{Read: read, ReadValue: read, List: list}
}

// Files returns the main file of a configuration in s.
func (s Source) Files(name string) Files {
	return Files{source: s, open: []string{filepath.Clean(name)}}
}

// list follows links, which the volumes of Kubernetes consist of. A broken link counts as a file.
func list(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, entry := range entries {
		names[i] = entry.Name()
		if info, err := os.Stat(filepath.Join(dir, entry.Name())); err == nil && info.IsDir() {
			names[i] += "/"
		}
	}
	return names, nil
}

// readWith calls a function of a [Source].
func readWith[T any](read func(string) ([]T, error), path string) ([]T, error) {
	if read == nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	return read(path)
}

// Files is a file that is being read and those that led to it. It is immutable.
type Files struct {
	source Source
	open   []string // cleaned names, outermost first
}

// NewFiles returns the file called name, by which nothing was included yet. read
// reads further files; nil means that there are none.
func NewFiles(name string, read func(string) ([]byte, error)) Files {
	return NewSource(read).Files(name)
}

// Name returns the path of the file: for an included one, the path as written
// joined to the directory of the file that includes it.
func (f Files) Name() string { return f.open[len(f.open)-1] }

// beside returns a path that is relative to the directory of f.
func (f Files) beside(path string) string { return filepath.Join(filepath.Dir(f.Name()), path) }

// Include reads the file that f includes by path, which is always taken as
// relative to the directory of f, even if it is absolute. The error is one of
// this package or of reading the file.
func (f Files) Include(path string) (Files, []byte, error) {
	path = f.beside(path)
	switch {
	case slices.Contains(f.open, path):
		return Files{}, nil, ErrIncludeCycle
	case len(f.open) > maxIncludes:
		return Files{}, nil, ErrIncludeDepth
	}
	data, err := readWith(f.source.Read, path)
	if err != nil {
		return Files{}, nil, err
	}
	return Files{source: f.source, open: append(slices.Clip(f.open), path)}, data, nil
}
