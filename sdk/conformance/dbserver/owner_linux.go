package dbserver

import (
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"sync"
	"syscall"
)

var lookupNobody = sync.OnceValues(func() (*user.User, error) { return user.Lookup("nobody") })

// other is who runs the servers in place of root, as whom they refuse to run.
func other() (uid, gid int, needed bool) {
	if os.Getuid() != 0 {
		return 0, 0, false
	}
	nobody, err := lookupNobody()
	if err != nil {
		return 0, 0, false
	}
	uid, err = strconv.Atoi(nobody.Uid)
	if err != nil {
		return 0, 0, false
	}
	gid, err = strconv.Atoi(nobody.Gid)
	return uid, gid, err == nil
}

// give makes the user that runs the servers the owner of a file or folder.
func give(dir string) error {
	uid, gid, needed := other()
	if !needed {
		return nil
	}
	return os.Chown(dir, uid, gid)
}

// demote makes a command run as somebody who is not root, and end with the test.
func demote(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if uid, gid, needed := other(); needed {
		command.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
}
