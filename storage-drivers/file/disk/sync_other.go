//go:build !linux

package disk

import "os"

// syncData is fsync; the library makes it F_FULLFSYNC on darwin and FlushFileBuffers on Windows.
func syncData(f *os.File) error { return f.Sync() }

// dropCache does nothing: these systems have no call for it.
func dropCache(uintptr, int64, int64) {}

// startWriteback does nothing: these systems have no call for it.
func startWriteback(uintptr, int64, int64) {}
