package process

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// attributes keeps a process from receiving the broker's interrupts.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
}

func startOnLastingThread(c *exec.Cmd) error { return c.Start() }

// group is a job object with a process and its descendants. They are killed when its handle closes, which the system
// does when the broker exits.
type group struct{ job windows.Handle }

func newGroup(p *os.Process, log *slog.Logger) group {
	job, err := windows.CreateJobObject(nil, nil)
	if err == nil {
		err = join(job, p.Pid)
	}
	if err != nil {
		log.Warn("Child processes of the plugin may outlive it", "error", err)
	}
	return group{job}
}

// join puts a process into a job that ends with its handle.
func join(job windows.Handle, pid int) error {
	info := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
		BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{
			LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE,
		},
	}
	_, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)))
	if err != nil {
		return err
	}
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, uint32(pid))
	if err != nil {
		return err
	}
	defer windows.CloseHandle(process) //nolint:errcheck // of a process that lives on
	return windows.AssignProcessToJobObject(job, process)
}

func (g group) wait(c *exec.Cmd) error {
	err := c.Wait()
	_ = windows.CloseHandle(g.job)
	return err
}

// terminate does nothing: the process notices that its standard input is closed.
func (group) terminate() {}

func (g group) kill() { _ = windows.TerminateJobObject(g.job, 1) }

var errNoLimits = errors.New("limits of processes are not supported on Windows")

func (l limits) apply(int) error {
	if l == (limits{}) {
		return nil
	}
	return errNoLimits
}

// resident returns 0: a process's memory is unknown on this system.
func resident(int) uint64 { return 0 }
