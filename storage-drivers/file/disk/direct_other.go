//go:build !linux

package disk

import "os"

// openDirect returns nil: direct writes are used only on Linux.
func openDirect(*os.File) *os.File { return nil }
