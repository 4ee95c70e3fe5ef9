package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gofrs/flock"

	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/fsync"
)

// Directory is a [Disk] in a directory of the operating system.
type Directory struct{ root string }

// At returns the directory at a path, and creates it if it is missing.
func At(path string) (*Directory, error) {
	root, err := abspath.Of(path)
	if err != nil {
		return nil, fmt.Errorf("directory of the store: %w", err)
	}
	if err := fsync.MkdirAll(root, 0o700); err != nil {
		return nil, fmt.Errorf("directory of the store: %w", err)
	}
	return &Directory{root: root}, nil
}

// Place implements [Disk].
func (d *Directory) Place(name string) string {
	return filepath.Join(d.root, filepath.FromSlash(name))
}

// Space returns the capacity and free space of the directory's file system in bytes, or 0 if they are unknown.
func (d *Directory) Space() (capacity, free int64) { return diskspace.Of(d.root) }

// Open implements [Disk].
func (d *Directory) Open(name string, mode Mode) (File, error) {
	flags := os.O_RDWR
	switch mode {
	case Create:
		flags |= os.O_CREATE
	case ReadOnly:
		flags = os.O_RDONLY
	}
	file, err := os.OpenFile(d.Place(name), flags, 0o600)
	if err != nil {
		return nil, err
	}
	return &osFile{File: file, fd: file.Fd(), direct: directWriter{tried: mode == ReadOnly}}, nil
}

// Remove implements [Disk].
func (d *Directory) Remove(name string) error { return os.Remove(d.Place(name)) }

// Rename implements [Disk].
func (d *Directory) Rename(from, to string) error { return os.Rename(d.Place(from), d.Place(to)) }

// List implements [Disk].
func (d *Directory) List(dir string) ([]Entry, error) {
	listing, err := os.ReadDir(d.Place(dir))
	if err != nil {
		return nil, err
	}
	entries := make([]Entry, 0, len(listing))
	for _, found := range listing {
		entry := Entry{Name: found.Name(), Dir: found.IsDir()}
		if !entry.Dir {
			info, err := found.Info()
			if err != nil {
				return nil, err
			}
			entry.Size = info.Size()
		}
		entries = append(entries, entry)
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Name, b.Name) })
	return entries, nil
}

// MakeDir implements [Disk].
func (d *Directory) MakeDir(dir string) error {
	if err := os.Mkdir(d.Place(dir), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// SyncDir implements [Disk].
func (d *Directory) SyncDir(dir string) error { return syncDir(d.Place(dir)) }

// Lock implements [Disk].
func (d *Directory) Lock(name string) (unlock func() error, err error) {
	lock := flock.New(d.Place(name))
	held, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("locking %s: %w", d.Place(name), err)
	}
	if !held {
		return nil, fmt.Errorf("%s: %w", d.Place(name), ErrLocked)
	}
	return lock.Unlock, nil
}

// osFile is a file of the operating system.
type osFile struct {
	*os.File
	fd     uintptr // valid until the file is closed
	direct directWriter
}

var writeThrough = fastpath.Enabled("journal-write-through")

// WriteThrough implements [File].
func (f *osFile) WriteThrough(p []byte, off int64) (int, error) {
	if !writeThrough {
		return f.WriteAt(p, off)
	}
	return f.direct.write(f.File, p, off)
}

// Close implements [File].
func (f *osFile) Close() error { return errors.Join(f.direct.close(), f.File.Close()) }

// Size implements [File].
func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Hasten implements [File].
func (f *osFile) Hasten(off, n int64) { startWriteback(f.fd, off, n) }

// DropCache frees the memory that caches n synced bytes at an offset. It guarantees nothing.
func (f *osFile) DropCache(off, n int64) { dropCache(f.fd, off, n) }

// Sync implements [File].
func (f *osFile) Sync() error { return syncData(f.File) }
