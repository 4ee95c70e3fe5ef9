//go:build unix

package program

import (
	"os"
	"syscall"
)

// actions maps signals to actions.
var actions = map[os.Signal]action{
	syscall.SIGINT:  actionQuit,
	syscall.SIGTERM: actionTerm,
	syscall.SIGUSR1: actionReopen,
	syscall.SIGUSR2: actionLameDuck,
	syscall.SIGHUP:  actionReload,
}
