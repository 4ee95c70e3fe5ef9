package file

import (
	"cmp"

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

func (d readOnlyDisk) MakeDir(dir string) error {
	if _, err := d.List(dir); err != nil {
		return readonly.ErrRequested
	}
	return nil
}

func (readOnlyDisk) Remove(string) error      { return readonly.ErrRequested }
func (readOnlyDisk) Rename(_, _ string) error { return readonly.ErrRequested }
