//go:build simulation

package simulation

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// disks holds the file stores of one process. While a store is open, its files are on a simulated disk. Otherwise
// they are in the server's real directory, beside the catalogue, because the store layer moves them by itself.
type disks struct {
	server  *server
	copying atomic.Pointer[[]byte] // text in the messages of a catch-up, until the first of them is written

	mu      sync.Mutex              // is held during each write, so that a crash hits all stores at one instant
	mounted map[string]*faulty.Disk // by directory
	remains image                   // the server's directory as the crash has left it
}

func newDisks(s *server) *disks {
	return &disks{server: s, mounted: make(map[string]*faulty.Disk)}
}

// fileDriver is the file driver on the disks of a process.
type fileDriver struct {
	file.Driver
	disks *disks
}

func (f fileDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	dir := settings.String("dir")
	if _, err := os.Stat(filepath.Join(dir, "journal")); err != nil && storage.ExistingRequired(ctx) {
		return nil, storage.Opening{}, fmt.Errorf("%w in %s", storage.ErrNoStore, dir)
	}
	return file.Driver{Disk: f.disks.mount(dir), Space: f.disks.server.freeSpace}.Open(ctx, settings, h)
}

func (d *disks) mount(dir string) *mount {
	d.mu.Lock()
	defer d.mu.Unlock()
	must(os.MkdirAll(dir, 0o700))
	files := readImage(dir)
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.HasPrefix(name, "damaged-") })
	for name := range files {
		must(os.RemoveAll(filepath.Join(dir, name)))
	}
	d.mounted[dir] = files.toDisk()
	d.server.applyDiskState(d.mounted[dir])
	return &mount{Disk: d.mounted[dir], disks: d, dir: dir}
}

func (d *disks) unmount(dir string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.remains == nil {
		files := image{}
		files.addDisk("", d.mounted[dir], ".")
		files.addTo(dir)
	}
	delete(d.mounted, dir)
}

// each visits the disks of the open stores.
func (d *disks) each(visit func(*faulty.Disk)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, medium := range d.mounted {
		visit(medium)
	}
}

// snapshot returns the server's directory as a crash would leave it now.
func (d *disks) snapshot(loss faulty.Loss) image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.afterLocked(loss)
}

func (d *disks) crash(loss faulty.Loss) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.remains = d.afterLocked(loss)
}

func (d *disks) afterLocked(loss faulty.Loss) image {
	if d.remains != nil {
		return d.remains
	}
	left := readImage(d.server.dir)
	for dir, medium := range d.mounted {
		prefix, err := filepath.Rel(d.server.dir, dir)
		must(err)
		left.addDisk(filepath.ToSlash(prefix), medium.Crash(loss), ".")
	}
	return left
}

// write makes one change, after the faults that are due before it.
func (d *disks) write(change func() error) error {
	d.server.w.moments.beforeWrite(d.server)
	d.mu.Lock()
	defer d.mu.Unlock()
	return change()
}

// watchCatchUp reports the first write of copied messages as a moment.
func (d *disks) watchCatchUp(written []byte) {
	if text := d.copying.Load(); text != nil && bytes.Contains(written, *text) {
		d.copying.Store(nil)
		d.server.w.moments.note(d.server, catchUp, d.server.name)
	}
}

// mount is the disk of one open store.
type mount struct {
	*faulty.Disk
	disks *disks
	dir   string
}

// Lock marks the time for which the driver uses the disk.
func (m *mount) Lock(string) (unlock func() error, err error) {
	return func() error {
		m.disks.unmount(m.dir)
		return nil
	}, nil
}

func (m *mount) Remove(name string) error {
	return m.disks.write(func() error { return m.Disk.Remove(name) })
}

func (m *mount) Rename(from, to string) error {
	return m.disks.write(func() error { return m.Disk.Rename(from, to) })
}

func (m *mount) SyncDir(dir string) error {
	return m.disks.write(func() error { return m.Disk.SyncDir(dir) })
}

func (m *mount) Open(name string, mode disk.Mode) (disk.File, error) {
	opened, err := m.Disk.Open(name, mode)
	if err != nil {
		return nil, err
	}
	return mountedFile{opened, m}, nil
}

type mountedFile struct {
	disk.File
	mount *mount
}

func (f mountedFile) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.mount.disks.write(func() error {
		n, err = f.File.WriteAt(p, offset)
		return err
	})
	f.mount.disks.watchCatchUp(p)
	return n, err
}

func (f mountedFile) WriteThrough(p []byte, offset int64) (int, error) { return f.WriteAt(p, offset) }

func (f mountedFile) Truncate(size int64) error {
	return f.mount.disks.write(func() error { return f.File.Truncate(size) })
}

func (f mountedFile) Sync() error { return f.mount.disks.write(f.File.Sync) }
