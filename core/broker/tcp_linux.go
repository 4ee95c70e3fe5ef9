//go:build linux && !ordinary

package broker

import (
	"net"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// rawTCP is the transport for TCP on Linux. It makes its system calls without
// telling the scheduler that they might block, which they cannot, since the
// descriptor is non-blocking: telling it wakes the runtime's monitor thread
// whenever the process had been idle, and that is what light load costs
// (docs/rationale.md, delivery path).
//
// At first, and whenever it brings much, a connection has a goroutine of its own,
// and all of its reads are made inside one callback of the runtime's poller for the
// descriptor. After a short read it waits again instead of reading until there is
// nothing left: the poller is edge-triggered, so later bytes raise a new event,
// and reading on at once would take them in ever smaller pieces. Only the end of
// the stream may have come with the bytes just read, without an event of its
// own; it is looked for.
//
// A connection that brings little is a member of our own poller, and has no goroutine.
//
// What is not atomic belongs to the goroutine that serves the connection.
type rawTCP struct {
	descriptor
	in     input
	client *Client
	over   bool
	err    error           // how the connection ended
	end    func(err error) // told once

	poller   *poller // nil when there is none
	number   int32   // among its members
	turns    atomic.Int32
	quiet    int   // small reads in a row, while there is a goroutine of its own
	patience int   // how many of them it takes to become a member
	served   int   // turns as a member
	lone     int   // how many of the last ones it had alone
	company  int   // turns that it had in crowded rounds
	latest   int64 // when the latest batch came, Unix ns
}

// newTCP is the transport for an accepted connection.
func newTCP(conn *net.TCPConn, p *poller) (socket, error) {
	t := &rawTCP{poller: p, patience: 1}
	return t, t.adopt(conn)
}

// read implements socket.
func (t *rawTCP) read(c *Client, in input, end func(err error)) {
	t.client, t.in, t.end = c, in, end
	t.run()
}

// modest implements socket.
func (t *rawTCP) modest() bool { return false }

// run serves the connection on this goroutine until it is over, or quiet enough for
// the poller.
func (t *rawTCP) run() {
	for {
		t.quiet = 0
		if err := t.watched().raw.Read(func(uintptr) bool { return t.serve() }); err != nil {
			t.err, t.over = endOfInput(err), true
		}
		if t.over {
			t.finish()
			return
		}
		if t.join() {
			return
		}
	}
}

// finish ends the service of the connection.
func (t *rawTCP) finish() {
	t.in.drop()
	t.end(t.err)
}

// serve reads until there is nothing more at the moment. It reports whether the
// connection is over, or quiet.
func (t *rawTCP) serve() bool {
	read := rawRead
	for {
		n, got := t.take(read)
		switch {
		case got == ended:
			t.over = true
			return true
		case got == nothing:
			return false
		case got == some && t.lone >= loneMost: // see runAlone
			t.in.rest()
			return false
		case got == some && !hangup(t.fd):
			t.in.rest()
			return t.isQuiet(n)
		}
		// A flood. The monitor thread sees to it that other connections get their
		// turn; a call that is announced wakes it, if need be.
		read = announcedRead
	}
}

// outcome is what came of a read.
type outcome uint8

const (
	nothing outcome = iota
	some            // less than there was room for
	much            // there may be more
	ended           // the connection is over
)

// take reads once and feeds the client.
func (t *rawTCP) take(read func(int, []byte) (int, syscall.Errno)) (n int, got outcome) {
	for {
		room := t.in.space()
		n, errno := read(t.fd, room)
		switch {
		case errno == syscall.EINTR:
			continue
		case errno == syscall.EAGAIN:
			t.in.rest()
			return 0, nothing
		case errno != 0:
			t.err = errno
			return 0, ended
		case n == 0 || t.in.feed(t.client, n) == Closed:
			return n, ended
		case n < len(room):
			return n, some
		}
		return n, much
	}
}

// TryWrite implements Transport.
func (t *rawTCP) TryWrite(bufs [][]byte) (int, error) {
	total := 0
	for len(bufs) > 0 {
		n, size, errno := rawWrite(t.fd, bufs)
		switch {
		case errno == syscall.EINTR:
			continue
		case errno == syscall.EAGAIN:
			return total, nil
		case errno != 0:
			return total, errno
		}
		total += n
		if n < size {
			return total, nil
		}
		bufs = bufs[min(len(bufs), maxVector):]
	}
	return total, nil
}

// Write implements Transport.
func (t *rawTCP) Write(bufs [][]byte) (total int, err error) {
	waitErr := t.watched().raw.Write(func(uintptr) bool {
		var n int
		n, err = t.TryWrite(bufs)
		total += n
		bufs = skip(bufs, n)
		return err != nil || len(bufs) == 0
	})
	if err == nil {
		err = waitErr
	}
	return total, err
}

// Interrupt implements Transport.
func (t *rawTCP) Interrupt() {
	t.interrupt()
	if t.turns.Load() != notMember {
		go t.takeTurn(new(round), true)
	}
}

// maxVector is how many pieces one write takes.
const maxVector = 64

func rawRead(fd int, p []byte) (int, syscall.Errno) {
	n, _, errno := syscall.RawSyscall6(sysReceive, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0)
	return int(n), errno
}

func announcedRead(fd int, p []byte) (int, syscall.Errno) {
	n, _, errno := syscall.Syscall6(sysReceive, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0)
	return int(n), errno
}

// hangup reports whether the peer will send nothing more.
func hangup(fd int) bool {
	const pollRDHUP, pollERR, pollHUP = 0x2000, 0x8, 0x10
	poll := struct {
		fd              int32
		events, revents int16
	}{fd: int32(fd), events: pollRDHUP}
	var timeout syscall.Timespec
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&poll)), 1,
		uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
	return errno == 0 && n > 0 && poll.revents&(pollRDHUP|pollERR|pollHUP) != 0
}

// rawWrite writes up to maxVector of bufs with one call. It answers also how
// much that would have been in all.
func rawWrite(fd int, bufs [][]byte) (n, size int, errno syscall.Errno) {
	if len(bufs) == 1 {
		p := bufs[0]
		r, _, e := syscall.RawSyscall6(sysSend, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0)
		return int(r), len(p), e
	}
	return rawWritev(fd, bufs)
}

// rawWritev is apart so that its vector is not in the frame of every writer.
//
//go:noinline
func rawWritev(fd int, bufs [][]byte) (n, size int, errno syscall.Errno) {
	var vector [maxVector]syscall.Iovec
	count := min(len(bufs), maxVector)
	for i := range count {
		vector[i].Base = unsafe.SliceData(bufs[i])
		vector[i].SetLen(len(bufs[i]))
		size += len(bufs[i])
	}
	r, _, e := syscall.RawSyscall(syscall.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(&vector[0])), uintptr(count))
	return int(r), size, e
}
