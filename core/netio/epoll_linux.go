//go:build linux && !ordinary

package netio

import (
	"fmt"
	"os"
	"syscall"
	"unsafe"
)

const (
	// busyEvents is the number of events per poll from which the poller counts as busy.
	busyEvents = 4
	// maxRawPolls is the number of consecutive polls after which one notifies the Go scheduler. That wakes the
	// monitor thread, which preempts the leader for other goroutines.
	maxRawPolls = 32
)

// epoll is an epoll instance on which one goroutine at a time waits. The runtime's poller watches a second instance,
// the notifier, whose only member is the first. The notifier is muted while the poller is busy; otherwise each event
// would wake a thread that finds no waiting goroutine.
type epoll struct {
	fd       int
	notifier *os.File
	raw      syscall.RawConn // of the notifier

	// Used only inside raw.Read.
	muted    bool
	rawPolls int // since the last sleep or scheduled poll
}

func newEpoll() (*epoll, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an epoll instance: %w", err)
	}
	notifier, err := newNotifier(fd)
	if err != nil {
		syscall.Close(fd)
		return nil, fmt.Errorf("watch an epoll instance: %w", err)
	}
	e := &epoll{fd: fd, notifier: notifier}
	e.raw, _ = notifier.SyscallConn() // fails only for nil
	return e, nil
}

func newNotifier(watched int) (*os.File, error) {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	if err = syscall.SetNonblock(fd, true); err == nil { // the runtime watches only non-blocking files
		err = syscall.EpollCtl(fd, syscall.EPOLL_CTL_ADD, watched, &syscall.EpollEvent{Events: syscall.EPOLLIN})
	}
	if err != nil {
		syscall.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "epoll"), nil
}

// close ends all waits. Nothing may be added or removed afterwards.
func (e *epoll) close() {
	if e.notifier.Close() == nil { // returns once no goroutine is inside raw.Read
		syscall.Close(e.fd)
	}
}

// add watches fd for input, with slot as the event data, and reports whether that succeeded.
func (e *epoll) add(fd int, slot int32) bool {
	const edgeTriggered = 1 << 31
	event := syscall.EpollEvent{Events: syscall.EPOLLIN | syscall.EPOLLRDHUP | edgeTriggered, Fd: slot}
	return syscall.EpollCtl(e.fd, syscall.EPOLL_CTL_ADD, fd, &event) == nil
}

func (e *epoll) remove(fd int) {
	_ = syscall.EpollCtl(e.fd, syscall.EPOLL_CTL_DEL, fd, nil) // fails only if fd was not added
}

// wait blocks until there are events and returns their number, or 0 when the instance is closed. The poller is busy
// from a poll with many events until one that finds none.
func (e *epoll) wait(events []syscall.EpollEvent) (n int, busy bool) {
	woken := false
	_ = e.raw.Read(func(notifier uintptr) bool {
		// Sleep only after the unmuted notifier was found empty. Only then is it sure to raise the next event.
		for likely := woken || e.muted; likely || e.poll(notifier, events) > 0; likely = false {
			e.rawPolls++
			n = e.poll(uintptr(e.fd), events)
			if e.mute(notifier, n >= busyEvents || n > 0 && e.muted); n > 0 {
				busy = e.muted
				return true
			}
		}
		woken, e.rawPolls = true, 0
		return false
	})
	return n, busy
}

// poll takes the ready events of an instance without blocking.
func (e *epoll) poll(fd uintptr, events []syscall.EpollEvent) int {
	call := syscall.RawSyscall6
	if e.rawPolls == maxRawPolls {
		call, e.rawPolls = syscall.Syscall6, 0
	}
	n, _, errno := call(syscall.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}

func (e *epoll) mute(notifier uintptr, muted bool) {
	if muted == e.muted {
		return
	}
	var event syscall.EpollEvent
	if e.muted = muted; !muted {
		event.Events = syscall.EPOLLIN
	}
	_ = syscall.EpollCtl(int(notifier), syscall.EPOLL_CTL_MOD, e.fd, &event) // fails only if e.fd was not added
}
