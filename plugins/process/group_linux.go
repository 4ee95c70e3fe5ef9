package process

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// attributes make a process the leader of a group of its own, which gets a signal when the
// broker has ended, even if that was killed.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// starts are processes to start. The kernel sends the signal of Pdeathsig when the thread ends
// that has started the process, so all of them are started by one that lasts as long as the
// broker.
var starts = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for start := range work {
			start()
		}
	}()
	return work
})

func startOnLastingThread(c *exec.Cmd) error {
	result := make(chan error)
	starts() <- func() { result <- c.Start() }
	return <-result
}

// group is the group of a process and of all that it starts.
type group struct {
	leader int
	tether []int // descriptors
}

func newGroup(p *os.Process, log *slog.Logger) group {
	g := group{leader: p.Pid}
	if err := g.tie(); err != nil {
		log.Warn("Child processes of the plugin may outlive a killed broker", "error", err)
	}
	return g
}

// tie has the kernel kill all of the group when the broker is gone: Pdeathsig reaches the leader only. The broker holds both ends
// of a pipe. Whichever is closed first is an event for the other, whose signal is SIGKILL and goes to the group.
func (g *group) tie() error {
	ends := make([]int, 2)
	if err := unix.Pipe2(ends, unix.O_CLOEXEC); err != nil {
		return err
	}
	g.tether = ends
	for _, end := range ends {
		for _, set := range [][2]int{{unix.F_SETOWN, -g.leader}, {unix.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETFL, unix.O_ASYNC}} {
			if _, err := unix.FcntlInt(uintptr(end), set[0], set[1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// wait returns when the leader has ended, and ends what it has left behind. That is done before
// the leader is reaped, because its number is that of the group only until then.
func (g group) wait(c *exec.Cmd) error {
	for errors.Is(unix.Waitid(unix.P_PID, g.leader, nil, unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
	g.kill()
	for _, end := range g.tether {
		_ = unix.Close(end)
	}
	return c.Wait()
}

func (g group) terminate() { _ = syscall.Kill(-g.leader, syscall.SIGTERM) }

func (g group) kill() { _ = syscall.Kill(-g.leader, syscall.SIGKILL) }

// apply sets the limits of a process that runs.
func (l limits) apply(pid int) error {
	var failed []error
	for resource, limit := range map[int]int64{unix.RLIMIT_DATA: l.memory, unix.RLIMIT_NOFILE: l.files} {
		if limit > 0 {
			failed = append(failed, unix.Prlimit(pid, resource, &unix.Rlimit{Cur: uint64(limit), Max: uint64(limit)}, nil))
		}
	}
	return errors.Join(failed...)
}

// resident is how many bytes of memory a process has, 0 when nobody can tell.
func resident(pid int) uint64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0
	}
	var size, pages uint64
	_, _ = fmt.Sscan(string(text), &size, &pages)
	return pages * uint64(os.Getpagesize())
}
