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

// serverUser returns the user "nobody" if the tests run as root, because the servers refuse to run as root.
func serverUser() (uid, gid int, needed bool) {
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

// chownToServer makes the user that runs the servers the owner of a file or folder.
func chownToServer(dir string) error {
	uid, gid, needed := serverUser()
	if !needed {
		return nil
	}
	return os.Chown(dir, uid, gid)
}

// demote makes a command run as a user other than root, and exit with the test process.
func demote(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if uid, gid, needed := serverUser(); needed {
		command.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
}
