//go:build unix

package stopped

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/trellismq/trellis/internal/base/storedir"
)

// ActAsOwner makes a command of root act as the owner of a state directory until undo, or fails. Opening a store writes
// files, even for a command that only reads, and the server could not open those of root. Load the configuration first:
// its secrets may be closed to the owner.
func ActAsOwner(dir string) (undo func(), err error) {
	uid, gid := ownerOf(dir)
	if uid == 0 || os.Geteuid() != 0 {
		return func() {}, nil
	}
	name, remedy := strconv.Itoa(uid), "run this command as that user"
	groups := []int{gid}
	if owner, err := user.LookupId(name); err == nil {
		name = owner.Username
		remedy = fmt.Sprintf(`put "runuser -u %s --" or "sudo -u %[1]s" before this command`, name)
		groups = append(groups, groupsOf(owner)...)
	}
	undo, err = switchUser(uid, gid, groups)
	if err != nil {
		return nil, fmt.Errorf("%s belongs to user %s, who could not open files that root writes there: %s",
			Absolute(dir), name, remedy)
	}
	return undo, nil
}

// ownerOf returns zeros for a directory that cannot be examined. Opening a store creates it, or reports why it cannot.
func ownerOf(dir string) (uid, gid int) {
	if dir == "" {
		return 0, 0
	}
	// The server writes the catalogue, so it shows the server's user even in a directory of another.
	for _, path := range []string{filepath.Join(dir, storedir.Catalogue), dir} {
		if info, err := os.Stat(path); err == nil {
			stat := info.Sys().(*syscall.Stat_t)
			return int(stat.Uid), int(stat.Gid)
		}
	}
	return 0, 0
}

func groupsOf(owner *user.User) (groups []int) {
	ids, _ := owner.GroupIds() // a file that needs a missing group reports that
	for _, text := range ids {
		if id, err := strconv.Atoi(text); err == nil {
			groups = append(groups, id)
		}
	}
	return groups
}
