package stopped

import (
	"errors"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// switchUser makes a process of root act as another user. Root stays its saved user, which plugins do not inherit.
func switchUser(uid, gid int, groups []int) (undo func(), err error) {
	ownGroups, err := syscall.Getgroups()
	if err != nil {
		return nil, err
	}
	ownUID, ownGID := os.Getuid(), os.Getgid()
	undo = func() { // after a failure the process merely keeps fewer rights
		_ = syscall.Setresuid(ownUID, 0, 0)
		_ = syscall.Setresgid(ownGID, ownGID, ownGID)
		_ = syscall.Setgroups(ownGroups)
	}
	err = errors.Join(syscall.Setgroups(groups), syscall.Setresgid(gid, gid, gid), syscall.Setresuid(uid, uid, 0))
	if err != nil {
		undo()
		return nil, err
	}
	return undo, nil
}

// AsInvoker calls do with the access to files that the command had before [ActAsOwner]. Other goroutines, such as those
// of open stores, keep acting as the owner.
func AsInvoker(do func() error) error {
	if os.Geteuid() == 0 || !isInvokedByRoot() {
		return do()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := syscall.Setfsuid(0); err != nil {
		return err
	}
	err := do()
	return errors.Join(err, syscall.Setfsuid(os.Geteuid()))
}

func isInvokedByRoot() bool {
	_, _, saved := unix.Getresuid()
	return saved == 0
}
