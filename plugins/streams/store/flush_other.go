//go:build !linux

package store

import "errors"

// syncFileSystem fails, because only Linux can wait for the sync of one file system.
func syncFileSystem(string) error { return errors.ErrUnsupported }

// canSyncFileSystem reports whether syncFileSystem works on this operating system.
const canSyncFileSystem = false
