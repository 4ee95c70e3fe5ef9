//go:build unix && !linux

package process

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
)

// attributes makes a process the leader of its own group. There is no parent-death signal here: the process detects
// that its standard input is closed.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func startOnLastingThread(c *exec.Cmd) error { return c.Start() }

// group is a process and its descendants.
type group struct{ leader int }

func newGroup(p *os.Process, _ *slog.Logger) group { return group{p.Pid} }

func (group) wait(c *exec.Cmd) error { return c.Wait() }

func (g group) terminate() { _ = syscall.Kill(-g.leader, syscall.SIGTERM) }

func (g group) kill() { _ = syscall.Kill(-g.leader, syscall.SIGKILL) }

var errNoLimits = errors.New("process limits are not supported on this system")

func (l limits) apply(int) error {
	if l == (limits{}) {
		return nil
	}
	return errNoLimits
}

// resident returns 0: a process's memory is unknown on this system.
func resident(int) uint64 { return 0 }
