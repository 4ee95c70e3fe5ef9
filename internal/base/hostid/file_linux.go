package hostid

import (
	"fmt"
	"syscall"
)

// File returns a text that is the same only for the same file or folder in the same boot, or "". A copy of the file has
// another, and so has a clone of its disk or machine.
func File(path string) string {
	var stat syscall.Stat_t
	boot := Boot()
	if boot == UnknownBoot || syscall.Stat(path, &stat) != nil {
		return ""
	}
	return fmt.Sprintf("%s %d %d", boot, stat.Dev, stat.Ino)
}
