package store

import (
	"fmt"
	"syscall"
)

// lockIdentity returns a text that is the same only for the same lock of the same kernel, or "". A copy of the file has
// another, and so has a clone of its disk or machine.
func lockIdentity(path string) string {
	var stat syscall.Stat_t
	boot := bootID()
	if boot == unknownBoot || syscall.Stat(path, &stat) != nil {
		return ""
	}
	return fmt.Sprintf("%s %d %d", boot, stat.Dev, stat.Ino)
}
