package testrun

import "golang.org/x/sys/unix"

// minRoom rules out the small memory file systems of containers.
const minRoom = 4 << 30

// usable reports whether a folder has room, and can hold the programs that tests build.
func usable(folder string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(folder, &stat) == nil && stat.Flags&unix.ST_NOEXEC == 0 &&
		stat.Bavail*uint64(stat.Bsize) >= minRoom
}
