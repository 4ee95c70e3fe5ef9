package fsync

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// Dir makes the entries of a directory durable. It does nothing where that is impossible: on Windows, on file systems
// that do not support it, and in a directory that may be written but not read.
func Dir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// Rename is os.Rename within one directory, followed by a sync of that directory.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return Dir(filepath.Dir(to))
}

// WriteFile replaces a file atomically and durably. It writes to path+".new" first, so callers must not overlap.
func WriteFile(path string, content []byte, perm fs.FileMode) error {
	file, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	return replace(path, file, content)
}

// WriteShared is [WriteFile] for a file that several goroutines or processes may write at once. Each call has its own
// temporary file, path+".*.new", which a crash leaves behind. The file's mode is 0600.
func WriteShared(path string, content []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.new")
	if err != nil {
		return err
	}
	return replace(path, file, content)
}

// replace fills and closes a temporary file, and moves it to path. It removes the file if that fails.
func replace(path string, temporary *os.File, content []byte) error {
	_, err := temporary.Write(content)
	err = errors.Join(err, temporary.Sync(), temporary.Close())
	if err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary.Name()))
	}
	return Dir(filepath.Dir(path))
}

// MkdirAll is os.MkdirAll, followed by a sync of the parent of each directory that it has created.
func MkdirAll(path string, perm fs.FileMode) error { return mkdirAll(path, perm, Dir) }

func mkdirAll(path string, perm fs.FileMode, sync func(dir string) error) error {
	path, err := abspath.Of(path)
	if err != nil {
		return err
	}
	var parents []string
	for dir := path; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		parents = append(parents, filepath.Dir(dir))
	}
	if err := os.MkdirAll(path, perm); err != nil {
		return err
	}
	if len(parents) == 0 {
		// A script, or a start that crashed, may just have created it. The parent may as well be read-only.
		_ = sync(filepath.Dir(path))
	}
	for _, parent := range parents {
		if err := sync(parent); err != nil {
			return err
		}
	}
	return nil
}
