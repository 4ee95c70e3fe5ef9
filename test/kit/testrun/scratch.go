package testrun

import (
	"os"
	"strings"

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
	chosen := os.Getenv("TMPDIR")
	chosenByUser := chosen != "" && !strings.HasPrefix(chosen, imitationPrefix)
	if onDisk || testsize.Full() || chosenByUser || !usable(memoryFolder) {
		return run()
	}
	padding := len(chosen) - len(memoryFolder+"/") - randomDigits
	dir, err := os.MkdirTemp(memoryFolder, strings.Repeat("t", max(padding, 1)))
	if err != nil {
		return run()
	}
	defer os.RemoveAll(dir)
	if os.Chmod(dir, 0o777|os.ModeSticky) == nil { // database servers run as another user
		_ = os.Setenv("TMPDIR", dir) // a failure costs only time
	}
	return run()
}

const (
	memoryFolder = "/dev/shm"
	// imitationPrefix starts a TMPDIR that was chosen only for its length, which the folder in memory then gets too.
	imitationPrefix = "/tmp/trellis-test-with-the-path-limit-of-macos."
	// randomDigits is the most that os.MkdirTemp adds to a name.
	randomDigits = 10
)
