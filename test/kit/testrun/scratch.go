package testrun

import (
	"os"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// onDisk is set by KeepOnDisk.
var onDisk bool

// KeepOnDisk leaves temporary files on the disk, for packages that test how a driver uses its file system. TestMain
// calls it first.
func KeepOnDisk() { onDisk = true }

// InMemory calls run with temporary files on a memory file system, which saves a fifth of the CPU time of tests that
// start servers. It changes nothing at full size, if TMPDIR is set, or if there is no such file system with room.
func InMemory(run func() int) int {
	if onDisk || testsize.Full() || os.Getenv("TMPDIR") != "" || !usable(memoryFolder) {
		return run()
	}
	dir, err := os.MkdirTemp(memoryFolder, "t")
	if err != nil {
		return run()
	}
	defer os.RemoveAll(dir)
	if os.Chmod(dir, 0o777|os.ModeSticky) == nil { // database servers run as another user
		_ = os.Setenv("TMPDIR", dir) // a failure costs only time
	}
	return run()
}

const memoryFolder = "/dev/shm"
