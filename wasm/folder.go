package wasm

import (
	"errors"
	"io/fs"
	"os"
	"path"

	experimentalsys "github.com/tetratelabs/wazero/experimental/sys"
	"github.com/tetratelabs/wazero/experimental/sysfs"
	"github.com/tetratelabs/wazero/sys"
)

// folder is a granted folder, which a WASI guest sees as its root. wazero's file system follows links out of the
// folder, so every path is first checked against an os.Root, and links cannot be created.
type folder struct {
	experimentalsys.FS
	root fileSystem
	open map[*openFile]struct{}
}

// maxOpenFiles limits the open files of an instance. They share the broker's descriptors with clients and stores.
const maxOpenFiles = 128

// openFile is a file that counts towards maxOpenFiles until it is closed.
type openFile struct {
	experimentalsys.File
	in *folder
}

// Close implements experimentalsys.File.
func (f *openFile) Close() experimentalsys.Errno {
	delete(f.in.open, f)
	return f.File.Close()
}

// newFolder returns one instance's view of a granted folder or of single files.
func newFolder(root fileSystem) *folder {
	d := &folder{root: root, open: make(map[*openFile]struct{})}
	switch root := root.(type) {
	case *os.Root:
		d.FS = sysfs.DirFS(root.Name())
	case singles:
		d.FS = &sysfs.ReadFS{FS: &sysfs.AdaptFS{FS: root}}
	}
	return d
}

// inside converts a guest's path to wazero's form. It returns an error if the path leaves the folder.
func (d *folder) inside(name string) (string, experimentalsys.Errno) {
	name = path.Clean("/" + name)[1:]
	if name == "" {
		name = "."
	}
	if _, err := d.root.Stat(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", experimentalsys.EPERM
	}
	return name, 0
}

// OpenFile implements experimentalsys.FS.
func (d *folder) OpenFile(
	name string, flag experimentalsys.Oflag, _ fs.FileMode,
) (experimentalsys.File, experimentalsys.Errno) {
	name, errno := d.inside(name)
	if errno != 0 {
		return nil, errno
	}
	if len(d.open) >= maxOpenFiles {
		return nil, experimentalsys.EPERM // wazero has no EMFILE
	}
	file, errno := d.FS.OpenFile(name, flag, 0o600)
	if errno != 0 {
		return nil, errno
	}
	counted := &openFile{file, d}
	d.open[counted] = struct{}{}
	return counted, 0
}

// Lstat implements experimentalsys.FS.
func (d *folder) Lstat(name string) (sys.Stat_t, experimentalsys.Errno) { return d.Stat(name) }

// Stat implements experimentalsys.FS.
func (d *folder) Stat(name string) (sys.Stat_t, experimentalsys.Errno) {
	name, errno := d.inside(name)
	if errno != 0 {
		return sys.Stat_t{}, errno
	}
	return d.FS.Stat(name)
}

// Mkdir implements experimentalsys.FS.
func (d *folder) Mkdir(name string, _ fs.FileMode) experimentalsys.Errno {
	return d.with(name, func(name string) experimentalsys.Errno { return d.FS.Mkdir(name, 0o700) })
}

// Rmdir implements experimentalsys.FS.
func (d *folder) Rmdir(name string) experimentalsys.Errno { return d.with(name, d.FS.Rmdir) }

// Unlink implements experimentalsys.FS.
func (d *folder) Unlink(name string) experimentalsys.Errno { return d.with(name, d.FS.Unlink) }

// Rename implements experimentalsys.FS.
func (d *folder) Rename(from, to string) experimentalsys.Errno {
	return d.with(from, func(from string) experimentalsys.Errno {
		return d.with(to, func(to string) experimentalsys.Errno { return d.FS.Rename(from, to) })
	})
}

// with calls do with a path if it is inside the folder.
func (d *folder) with(name string, do func(string) experimentalsys.Errno) experimentalsys.Errno {
	name, errno := d.inside(name)
	if errno != 0 {
		return errno
	}
	return do(name)
}

// Guests cannot change modes or times, or create or read links.

// Chmod implements experimentalsys.FS.
func (*folder) Chmod(string, fs.FileMode) experimentalsys.Errno { return experimentalsys.ENOSYS }

// Utimens implements experimentalsys.FS.
func (*folder) Utimens(string, int64, int64) experimentalsys.Errno { return experimentalsys.ENOSYS }

// Link implements experimentalsys.FS.
func (*folder) Link(string, string) experimentalsys.Errno { return experimentalsys.ENOSYS }

// Symlink implements experimentalsys.FS.
func (*folder) Symlink(string, string) experimentalsys.Errno { return experimentalsys.ENOSYS }

// Readlink implements experimentalsys.FS.
func (*folder) Readlink(string) (string, experimentalsys.Errno) { return "", experimentalsys.ENOSYS }
