//go:build unix

package stopped

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// CheckOwner refuses to open another user's data as root. Opening a store writes files, even for a command that only
// reads, and a server that runs as that user could not open them.
func CheckOwner(dir string) error {
	if dir == "" || os.Geteuid() != 0 {
		return nil
	}
	// The server writes the catalogue, so it shows the server's user even in a directory of another.
	info, err := os.Stat(filepath.Join(dir, "trellis.catalogue"))
	if err != nil {
		info, err = os.Stat(dir)
		if err != nil {
			return nil // opening the store creates the directory, or reports why it cannot
		}
	}
	uid := info.Sys().(*syscall.Stat_t).Uid
	if uid == 0 {
		return nil
	}
	owner, err := user.LookupId(strconv.FormatUint(uint64(uid), 10))
	if err != nil {
		return fmt.Errorf("%s belongs to user %d, who could not open files that root writes there: "+
			"run this command as that user", dir, uid)
	}
	return fmt.Errorf("%s belongs to user %s, who could not open files that root writes there: "+
		"put \"runuser -u %[2]s --\" or \"sudo -u %[2]s\" before this command", dir, owner.Username)
}
