//go:build linux && !ordinary

package broker

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// descriptor is a socket that the runtime's poller watches, unless it is hidden. The runtime stops watching only what is closed, so that hiding
// exchanges the descriptor for a duplicate. To be watched again takes no other one: it works when the process has run out of them.
type descriptor struct {
	fd          int // valid until hangUp
	interrupted atomic.Bool

	mu    sync.Mutex
	watch watch // zero while it is hidden
}

// watch is a descriptor as the runtime knows it.
type watch struct {
	file interface {
		SetDeadline(time.Time) error
		SetReadDeadline(time.Time) error
		Close() error
	}
	raw syscall.RawConn
}

// adopt makes d the descriptor of a connection.
func (d *descriptor) adopt(conn *net.TCPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	d.watch = watch{conn, raw}
	return raw.Control(func(fd uintptr) { d.fd = int(fd) })
}

// watched ends the hiding, for somebody who has to wait.
func (d *descriptor) watched() watch {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.watch.file == nil {
		file := os.NewFile(uintptr(d.fd), "socket")
		d.watch.file = file
		d.watch.raw, _ = file.SyscallConn() // fails only for nil
		if d.interrupted.Load() {
			interrupt(file)
		}
	}
	return d.watch
}

func (d *descriptor) isHidden() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.watch.file == nil
}

// hide hides a descriptor that is watched, if there is another one and exchange agrees to it. Nobody may read or write meanwhile.
func (d *descriptor) hide(exchange func(fd int) bool) {
	fd, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(d.fd), syscall.F_DUPFD_CLOEXEC, 0)
	if errno != 0 {
		return
	}
	if !exchange(int(fd)) {
		syscall.Close(int(fd))
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watch.file.Close()
	d.fd, d.watch = int(fd), watch{}
}

// interrupt ends all waits, now and later.
func (d *descriptor) interrupt() {
	d.interrupted.Store(true)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.watch.file != nil {
		interrupt(d.watch.file)
	}
}

// readUntil sets the deadline for reads, unless they were interrupted.
func (d *descriptor) readUntil(deadline time.Time) {
	_ = d.watched().file.SetReadDeadline(deadline) // fails only when it is closed
	if d.interrupted.Load() {
		d.interrupt()
	}
}

// hangUp implements socket.
func (d *descriptor) hangUp(reset bool) {
	if reset {
		_ = syscall.SetsockoptLinger(d.fd, syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1}) // if it fails the connection is gone already
	}
	d.watched().file.Close()
}
