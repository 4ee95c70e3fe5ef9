package store

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// syncFileSystem makes all that any process has written to the file system of a directory durable.
func syncFileSystem(dir string) error {
	file, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := unix.Syncfs(int(file.Fd())); err != nil {
		return errors.Join(&fs.PathError{Op: "syncfs", Path: dir, Err: err}, file.Close())
	}
	return file.Close()
}

// canSyncFileSystem reports whether syncFileSystem works on this operating system.
const canSyncFileSystem = true
