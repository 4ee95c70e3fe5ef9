//go:build linux && !ordinary

package broker

import (
	"fmt"
	"os"
	"syscall"
	"unsafe"
)

// epoll is an epoll instance that goroutines wait for, one at a time. The runtime's poller does not watch the instance itself but a second one, the bell,
// whose only member it is. So the bell can be muted while there is much to do: else each event would wake a thread, to find that nobody waits.
type epoll struct {
	fd   int
	bell *os.File
	raw  syscall.RawConn // of the bell; what follows is used only within its Read

	muted bool
	busy  int // calls of wait since one had to wait
}

const (
	// crowdFrom is from how many events at a time there is much to do.
	crowdFrom = 4
	// busyMost is how many waits that need not wait follow each other before the scheduler is told. Its
	// monitor thread, which sees to it that every goroutine gets a processor, may be asleep.
	busyMost = 32
)

func newEpoll() (*epoll, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an epoll instance: %w", err)
	}
	bell, err := newBell(fd)
	if err != nil {
		syscall.Close(fd)
		return nil, fmt.Errorf("watch an epoll instance: %w", err)
	}
	e := &epoll{fd: fd, bell: bell}
	e.raw, _ = bell.SyscallConn() // fails only for nil
	return e, nil
}

func newBell(of int) (*os.File, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	if err = syscall.SetNonblock(fd, true); err == nil { // else the runtime does not watch it
		err = syscall.EpollCtl(fd, syscall.EPOLL_CTL_ADD, of, &syscall.EpollEvent{Events: syscall.EPOLLIN})
	}
	if err != nil {
		syscall.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "epoll"), nil
}

// close ends all waits. Nothing may be added or removed any more.
func (e *epoll) close() {
	if e.bell.Close() == nil { // it returns when nobody is within Read
		syscall.Close(e.fd)
	}
}

// add has what comes to a socket told by events with a number, and reports whether there was room.
func (e *epoll) add(fd int, number int32) bool {
	const edgeTriggered = 1 << 31
	event := syscall.EpollEvent{Events: syscall.EPOLLIN | syscall.EPOLLRDHUP | edgeTriggered, Fd: number}
	return syscall.EpollCtl(e.fd, syscall.EPOLL_CTL_ADD, fd, &event) == nil
}

func (e *epoll) remove(fd int) {
	_ = syscall.EpollCtl(e.fd, syscall.EPOLL_CTL_DEL, fd, nil) // fails only for what was not added
}

// wait returns how many events there are, 0 when the instance is closed.
func (e *epoll) wait(events []syscall.EpollEvent) (n int) {
	rung := false
	_ = e.raw.Read(func(bell uintptr) bool {
		// Nobody goes to sleep but after the bell itself was found silent, and not muted: only then it is sure to ring.
		for likely := rung || e.muted; likely || e.look(bell, events) > 0; likely = false {
			e.busy++
			n = e.look(uintptr(e.fd), events)
			if e.mute(bell, n >= crowdFrom || n > 0 && e.muted); n > 0 {
				return true
			}
		}
		rung, e.busy = true, 0
		return false
	})
	return n
}

// look takes the events that an instance has now.
func (e *epoll) look(fd uintptr, events []syscall.EpollEvent) int {
	call := syscall.RawSyscall6
	if e.busy == busyMost {
		call, e.busy = syscall.Syscall6, 0
	}
	n, _, errno := call(syscall.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}

func (e *epoll) mute(bell uintptr, muted bool) {
	if muted == e.muted {
		return
	}
	var event syscall.EpollEvent
	if e.muted = muted; !muted {
		event.Events = syscall.EPOLLIN
	}
	_ = syscall.EpollCtl(int(bell), syscall.EPOLL_CTL_MOD, e.fd, &event) // fails only for what was not added
}
