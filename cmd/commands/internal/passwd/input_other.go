//go:build !linux

package passwd

import "os"

// unreadBytes returns the size of a file. On macOS, that of a pipe is the bytes that wait in it.
func unreadBytes(in *os.File) int64 {
	info, err := in.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}
