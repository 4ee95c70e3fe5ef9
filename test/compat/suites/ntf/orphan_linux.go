package ntf

import (
	"os/exec"
	"syscall"
)

// adopt has the kernel end the program when the test ends without saying so.
func adopt(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
