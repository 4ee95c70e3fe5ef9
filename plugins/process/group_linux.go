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

// attributes makes a process the leader of its own group, and has it killed when the broker exits.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// starts runs the starts of processes. The kernel sends Pdeathsig when the parent thread exits, so one thread that
// lives as long as the broker starts them all.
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

// group is a process and its descendants.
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

// tie makes the kernel kill the whole group when the broker exits; Pdeathsig reaches only the leader. The broker holds
// both ends of a pipe. Closing either raises an I/O signal on the other, which is set to send SIGKILL to the group.
func (g *group) tie() error {
	ends := make([]int, 2)
	if err := unix.Pipe2(ends, unix.O_CLOEXEC); err != nil {
		return err
	}
	g.tether = ends
	for _, end := range ends {
		for _, set := range [][2]int{
			{unix.F_SETOWN, -g.leader}, {unix.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETFL, unix.O_ASYNC},
		} {
			if _, err := unix.FcntlInt(uintptr(end), set[0], set[1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// wait waits for the leader to exit, and kills the rest of the group. It does so before reaping the leader, because the
// group's ID could be reused after that.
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

// apply sets the limits of a running process.
func (l limits) apply(pid int) error {
	var failed []error
	for resource, limit := range map[int]int64{unix.RLIMIT_DATA: l.memory, unix.RLIMIT_NOFILE: l.files} {
		if limit > 0 {
			failed = append(failed,
				unix.Prlimit(pid, resource, &unix.Rlimit{Cur: uint64(limit), Max: uint64(limit)}, nil))
		}
	}
	return errors.Join(failed...)
}

// resident returns the resident memory of a process in bytes, or 0 if unknown.
func resident(pid int) uint64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0
	}
	var size, pages uint64
	_, _ = fmt.Sscan(string(text), &size, &pages)
	return pages * uint64(os.Getpagesize())
}
