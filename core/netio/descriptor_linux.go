//go:build linux && !ordinary

package netio

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// descriptor is a socket that can leave and rejoin the runtime's poller. The runtime forgets a descriptor only when
// it is closed, so leaving swaps it for a duplicate. Rejoining needs no new descriptor, and so cannot fail.
type descriptor struct {
	fd          int // valid until close
	interrupted atomic.Bool

	mu           sync.Mutex
	registration registration // zero while the runtime does not watch fd
}

// registration is a descriptor that the runtime's poller watches.
type registration struct {
	file interface {
		halfClosed
		SetDeadline(time.Time) error
		Close() error
	}
	raw syscall.RawConn
}

func (d *descriptor) adopt(conn *net.TCPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	d.registration = registration{conn, raw}
	return raw.Control(func(fd uintptr) { d.fd = int(fd) })
}

// registered returns the registration, and first rejoins the runtime's poller if necessary.
func (d *descriptor) registered() registration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.registration.file == nil {
		file := os.NewFile(uintptr(d.fd), "socket")
		d.registration.file = file
		d.registration.raw, _ = file.SyscallConn() // fails only for nil
		if d.interrupted.Load() {
			interrupt(file)
		}
	}
	return d.registration
}

func (d *descriptor) isRegistered() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.registration.file != nil
}

// unregister leaves the runtime's poller if fd can be duplicated and accept takes the duplicate. Nothing may read or
// write meanwhile.
func (d *descriptor) unregister(accept func(fd int) bool) {
	fd, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(d.fd), syscall.F_DUPFD_CLOEXEC, 0)
	if errno != 0 {
		return
	}
	if !accept(int(fd)) {
		syscall.Close(int(fd))
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.registration.file.Close()
	d.fd, d.registration = int(fd), registration{}
}

// interrupt ends current and future waits.
func (d *descriptor) interrupt() {
	d.interrupted.Store(true)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.registration.file != nil {
		interrupt(d.registration.file)
	}
}

// setReadDeadline sets the read deadline without undoing an interrupt.
func (d *descriptor) setReadDeadline(deadline time.Time) {
	_ = d.registered().file.SetReadDeadline(deadline) // fails only if the file is closed
	if d.interrupted.Load() {
		d.interrupt()
	}
}

func (d *descriptor) close(reset bool) {
	if reset { // fails only if the connection is gone
		_ = syscall.SetsockoptLinger(d.fd, syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
	}
	d.registered().file.Close()
}
