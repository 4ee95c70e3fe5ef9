package file

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// readOnlyDisk refuses every change.
type readOnlyDisk struct{ disk.Disk }

// Open prefers the disk's own reason why a file cannot be written.
func (d readOnlyDisk) Open(name string, mode disk.Mode) (disk.File, error) {
	if mode == disk.Create {
		return nil, readonly.ErrRequested
	}
	file, err := d.Disk.Open(name, mode)
	if err != nil || mode == disk.ReadOnly {
		return file, err
	}
	return nil, cmp.Or(file.Close(), readonly.ErrRequested)
}

// List treats a missing folder of the store as the empty one that a writer would create.
func (d readOnlyDisk) List(dir string) ([]disk.Entry, error) {
	entries, err := d.Disk.List(dir)
	ofStore := dir == journalDir || dir == segmentsDir
	if ofStore && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

func (d readOnlyDisk) MakeDir(dir string) error {
	if _, err := d.Disk.List(dir); err != nil {
		return readonly.ErrRequested
	}
	return nil
}

func (readOnlyDisk) Remove(string) error      { return readonly.ErrRequested }
func (readOnlyDisk) Rename(_, _ string) error { return readonly.ErrRequested }
