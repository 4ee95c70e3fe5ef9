//go:build !unix && !windows

package program

import (
	"os"
	"syscall"
)

// actions maps signals to actions.
var actions = map[os.Signal]action{
	os.Interrupt:    actionQuit,
	syscall.SIGTERM: actionTerm,
}
