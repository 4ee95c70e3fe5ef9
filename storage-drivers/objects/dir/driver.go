package dir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// Driver opens buckets in directories.
type Driver struct {
	// Disk holds the objects. If it is nil, the directory in the settings is used.
	Disk disk.Disk
}

// Describe returns the driver's name and options.
func (Driver) Describe() object.Description { return object.Description{Name: "dir", Options: table} }

// Open returns the bucket. The first request opens the directory, and creates it unless objects are expected there.
func (d Driver) Open(ctx context.Context, settings *option.Settings, _ host.Host) (object.Bucket, error) {
	return &bucket{root: dirOption.Get(settings), existing: storage.ExistingRequired(ctx), disk: d.Disk}, nil
}

type bucket struct {
	root     string
	existing bool

	mu   sync.Mutex // guards disk
	disk disk.Disk  // nil until it is opened

	folders sync.RWMutex // read-locked by Put, whose folder must not be removed meanwhile
}

func (b *bucket) open(ctx context.Context, key string) (disk.Disk, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if !fs.ValidPath(key) || strings.ContainsAny(key, `\:`) {
		return nil, fmt.Errorf("%q is not a valid key", key)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.disk != nil {
		return b.disk, nil
	}
	if _, err := os.Stat(b.root); err != nil && b.existing {
		return nil, err
	}
	directory, err := disk.At(b.root)
	if err != nil {
		return nil, err
	}
	b.disk = directory
	return directory, nil
}

// partial returns the name of an object's file while it is written. No key has a segment that begins with a dot.
func partial(key string) string { return path.Join(path.Dir(key), "."+path.Base(key)) }

// folder returns the directory of a name, which is "" for the root.
func folder(name string) string { return name[:max(strings.LastIndexByte(name, '/'), 0)] }

// Put implements [object.Bucket].
func (b *bucket) Put(ctx context.Context, key string, data []byte) error {
	d, err := b.open(ctx, key)
	if err != nil {
		return err
	}
	b.folders.RLock()
	defer b.folders.RUnlock()
	if err := makeFolders(d, folder(key)); err != nil {
		return err
	}
	if err := write(d, partial(key), data); err != nil {
		return errors.Join(err, remove(d, partial(key)))
	}
	if err := d.Rename(partial(key), key); err != nil {
		return err
	}
	return d.SyncDir(folder(key))
}

// makeFolders durably creates a directory below the root, but not the root: that may be a missing mount.
func makeFolders(d disk.Disk, dir string) error {
	if dir == "" {
		return nil
	}
	if err := makeFolders(d, folder(dir)); err != nil {
		return err
	}
	if err := d.MakeDir(dir); err != nil {
		return err
	}
	return d.SyncDir(folder(dir))
}

func write(d disk.Disk, name string, data []byte) error {
	file, err := d.Open(name, disk.Create)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, 0)
	if err == nil {
		err = file.Truncate(int64(len(data)))
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// Get implements [object.Bucket].
func (b *bucket) Get(ctx context.Context, key string, offset int64, p []byte) (int, error) {
	d, err := b.open(ctx, key)
	if err != nil {
		return 0, err
	}
	file, err := d.Open(key, disk.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := d.List(""); err != nil {
			return 0, err
		}
		return 0, fmt.Errorf("%w: %s", object.ErrNotFound, d.Place(key))
	}
	if err != nil {
		return 0, err
	}
	n, err := file.ReadAt(p, offset)
	if err == io.EOF {
		err = nil
	}
	return n, errors.Join(err, file.Close())
}

// Delete implements [object.Bucket].
func (b *bucket) Delete(ctx context.Context, key string) error {
	d, err := b.open(ctx, key)
	if err != nil {
		return err
	}
	if err := errors.Join(remove(d, partial(key)), remove(d, key)); err != nil {
		return err
	}
	dir := folder(key)
	if dir != "" && b.folders.TryLock() {
		if d.Remove(dir) == nil { // it was empty
			dir = folder(dir)
		}
		b.folders.Unlock()
	}
	err = d.SyncDir(dir)
	if errors.Is(err, fs.ErrNotExist) { // the object is gone, unless the whole bucket is
		_, err = d.List("")
	}
	return err
}

func remove(d disk.Disk, name string) error {
	if err := d.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Close implements [object.Bucket].
func (*bucket) Close() error { return nil }
