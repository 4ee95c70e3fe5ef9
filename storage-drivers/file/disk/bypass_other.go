//go:build !linux

package disk

import "os"

// openDirect returns nil: only on Linux files are written past the page cache.
func openDirect(*os.File) *os.File { return nil }
