package wasm

import (
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// fileSystem is the files that a guest may access: an os.Root, or singles.
type fileSystem interface {
	OpenFile(name string, flags int, mode fs.FileMode) (*os.File, error)
	Stat(name string) (fs.FileInfo, error)
	Remove(name string) error
	Close() error
}

// singles maps guestName to the path of each individually granted, read-only file. A path is resolved on every access,
// so that the guest sees a file that has been replaced.
type singles map[string]string

// guestName normalizes a guest's path.
func guestName(name string) string { return path.Clean("/" + filepath.ToSlash(name)) }

func newSingles(paths []string) (singles, error) {
	s := make(singles)
	for _, p := range paths {
		info, err := os.Stat(p)
		if err != nil {
			return nil, err
		}
		if !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a regular file; to grant a folder, do not use a list", p)
		}
		if other, taken := s[guestName(p)]; taken {
			return nil, fmt.Errorf("%s and %s have the same name for the module", other, p)
		}
		s[guestName(p)] = p
	}
	return s, nil
}

// Open implements fs.FS. The top folder, at which WASI begins, looks empty.
func (s singles) Open(name string) (fs.File, error) {
	if name == "." {
		return embed.FS{}.Open(name)
	}
	return s.OpenFile(name, os.O_RDONLY, 0)
}

// OpenFile implements fileSystem.
func (s singles) OpenFile(name string, flags int, _ fs.FileMode) (*os.File, error) {
	if flags != os.O_RDONLY {
		return nil, fs.ErrPermission
	}
	if _, err := s.Stat(name); err != nil {
		return nil, err
	}
	return os.Open(s[guestName(name)])
}

// Stat implements fileSystem.
func (s singles) Stat(name string) (fs.FileInfo, error) {
	p, granted := s[guestName(name)]
	if !granted {
		return nil, fs.ErrNotExist
	}
	info, err := os.Stat(p)
	if err == nil && !info.Mode().IsRegular() {
		return nil, fs.ErrPermission
	}
	return info, err
}

// Remove implements fileSystem.
func (singles) Remove(string) error { return fs.ErrPermission }

// Close implements fileSystem.
func (singles) Close() error { return nil }
