package sso

import (
	"os/exec"
	"syscall"
)

// endWithParent has the kernel end the child if the test dies without running its cleanups.
func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
