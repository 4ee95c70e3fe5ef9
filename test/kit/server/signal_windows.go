package server

import (
	"errors"
	"os"
	"syscall"

	"github.com/trellismq/trellis/internal/base/namedsignal"
)

// words maps signals to the arguments of --signal.
var words = map[os.Signal]string{syscall.SIGHUP: "reload", syscall.SIGTERM: "term", os.Interrupt: "quit"}

// send signals a process as --signal does. As on Unix, the signal ends a process that does not handle it yet.
func send(p *os.Process, sig os.Signal) error {
	// The id of a process that has been waited for may be another's by now.
	if err := p.Signal(syscall.Signal(0)); !errors.Is(err, syscall.EWINDOWS) {
		return os.ErrProcessDone
	}
	word, known := words[sig]
	if !known {
		return p.Signal(sig)
	}
	err := namedsignal.Send(p.Pid, word)
	if !errors.Is(err, namedsignal.ErrNoReceiver) {
		return err
	}
	if err := p.Kill(); err != nil { // Windows refuses to kill a process that has exited
		return os.ErrProcessDone
	}
	return nil
}
