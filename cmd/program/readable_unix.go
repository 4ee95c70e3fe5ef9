//go:build unix

package program

import "golang.org/x/sys/unix"

// isReadable does not open the file, because closing it would release this process's locks on it.
func isReadable(path string) bool { return unix.Access(path, unix.R_OK) == nil }
