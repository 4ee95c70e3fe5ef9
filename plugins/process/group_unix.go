//go:build unix && !linux

package process

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
)

// attributes make a process the leader of a group of its own. There is no signal here when the
// broker has ended: the process notices that its standard input is closed.
func attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func startOnLastingThread(c *exec.Cmd) error { return c.Start() }

// group is the group of a process and of all that it starts.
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

// resident is how many bytes of memory a process has: nobody can tell here.
func resident(int) uint64 { return 0 }
