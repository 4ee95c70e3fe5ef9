//go:build linux && !ordinary

package netio

import (
	"net"
	"sync/atomic"
	"syscall"

	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

var rawSockets = fastpath.Enabled("raw-sockets")

// rawSocket serves a TCP connection on Linux. Its descriptor is non-blocking, so it makes system calls without
// notifying the Go scheduler; under light load, waking the runtime's monitor thread would be the main cost.
//
// With its own goroutine, the socket does all reads inside one callback of the runtime's edge-triggered poller. After
// a short read it waits for the next event instead of reading again. End of stream may have arrived with those bytes
// and raise no event, so it checks for that. With light traffic the socket joins the shared poller (polled_linux.go).
//
// Fields that are not atomic belong to the goroutine that serves the connection.
type rawSocket struct {
	descriptor
	in      input
	handler Handler
	link    *Link
	ended   bool
	eof     bool            // the peer has closed its side
	limited bool            // see limitWindow
	err     error           // why the connection ended
	end     func(err error) // called once

	poller    *poller // nil if there is none
	slot      int32   // index in the poller
	pollState atomic.Int32
	load      load
}

func newTCPSocket(conn *net.TCPConn, p *poller) (socket, error) {
	if !rawSockets {
		return newPortableSocket(conn), nil
	}
	s := &rawSocket{poller: p, load: load{readsToJoin: 1}}
	return s, s.adopt(conn)
}

func (s *rawSocket) serve(h Handler, in input, end func(err error)) {
	s.handler, s.link, s.in, s.end = h, h.Link(), in, end
	s.run()
}

func (s *rawSocket) hasHungUp() bool { return peerClosed(s.fd) }

func (s *rawSocket) unreadInput() InputState {
	if isReadable(s.fd) {
		return InputPending
	}
	return InputHandled
}

func (s *rawSocket) blocking() bool { return false }

func (s *rawSocket) closeWrite() halfClosed {
	if s.eof || syscall.Shutdown(s.fd, syscall.SHUT_WR) != nil {
		return nil
	}
	return s.registered().file
}

// run serves the connection on this goroutine until it ends, joins the poller, or passes to another goroutine.
func (s *rawSocket) run() {
	s.load.smallReads = 0
	s.continueRun()
}

func (s *rawSocket) continueRun() {
	for {
		if err := s.registered().raw.Read(func(uintptr) bool { return s.readAvailable() }); err != nil {
			s.err, s.ended = readFailure(err), true
		}
		t := s.link.takeTurn()
		switch {
		case s.ended:
			s.finish()
			return
		case s.mayJoin() && s.join():
			t.Run(runqueue.Duty{})
			return
		case !t.Run(runqueue.Duty{Resume: s.continueRun}):
			return
		}
	}
}

// mayJoin reports whether the connection's traffic is light enough for the poller.
func (s *rawSocket) mayJoin() bool { return s.poller != nil && s.link.Established && s.load.isLight() }

func (s *rawSocket) finish() {
	s.in.Release()
	s.end(s.err)
}

// readAvailable reads until no more bytes are ready, and reports whether the connection has ended, should be polled, or
// has a turn. That runs outside the runtime's callback, so that another goroutine can enter it.
func (s *rawSocket) readAvailable() bool {
	read := rawRead
	for {
		if s.link.LargePayloads && !s.limited {
			s.limited = limitWindow(s.fd)
		}
		n, result := s.readOnce(read)
		switch {
		case result == readEnd:
			s.link.takeTurn().End()
			s.ended = true
			return true
		case result == readNothing:
			return false
		case result == readShort && s.load.isSole(): // see runSole
			s.in.Shrink()
			return s.link.turn != nil
		case result == readShort && s.link.turn != nil: // the read after the turn finds the end of the stream
			s.in.Shrink()
			s.load.noteRead(n, &s.link.work)
			return true
		case result == readShort && !peerClosed(s.fd):
			s.in.Shrink()
			s.load.noteRead(n, &s.link.work)
			return s.mayJoin()
		}
		s.link.takeTurn().End()
		// In a flood the runtime's monitor thread must be awake, to preempt this goroutine for others.
		read = scheduledRead
	}
}

// readResult is the outcome of one read.
type readResult uint8

const (
	readNothing readResult = iota
	readShort              // the bytes did not fill the buffer
	readFull               // more may be ready
	readEnd                // the connection is over
)

// readOnce reads and feeds the handler.
func (s *rawSocket) readOnce(read func(int, []byte) (int, syscall.Errno)) (int, readResult) {
	s.link.handling.Store(true)
	n, result := s.readAndFeed(read)
	if result != readEnd { // otherwise the end is still to be handled
		s.link.handling.Store(false)
	}
	return n, result
}

func (s *rawSocket) readAndFeed(read func(int, []byte) (int, syscall.Errno)) (int, readResult) {
	for {
		space := s.in.Space()
		n, errno := read(s.fd, space)
		switch {
		case errno == syscall.EINTR:
			continue
		case errno == syscall.EAGAIN:
			s.in.Shrink()
			return 0, readNothing
		case errno != 0:
			s.err = errno
			return 0, readEnd
		case n == 0:
			s.eof = true
			return 0, readEnd
		case s.link.feed(s.in, s.handler, n) == Closed:
			return n, readEnd
		case n < len(space):
			return n, readShort
		}
		return n, readFull
	}
}

// TryWrite implements [outbox.Transport].
func (s *rawSocket) TryWrite(bufs [][]byte) (int, error) {
	total := 0
	for len(bufs) > 0 {
		n, size, errno := rawWrite(s.fd, bufs)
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
		bufs = bufs[min(len(bufs), maxIovecs):]
	}
	return total, nil
}

// Write implements [outbox.Transport].
func (s *rawSocket) Write(bufs [][]byte) (total int, err error) {
	waitErr := s.registered().raw.Write(func(uintptr) bool {
		var n int
		n, err = s.TryWrite(bufs)
		total += n
		bufs = outbox.Skip(bufs, n)
		return err != nil || len(bufs) == 0
	})
	if err == nil {
		err = waitErr
	}
	return total, err
}

// Interrupt implements [outbox.Transport].
func (s *rawSocket) Interrupt() {
	s.interrupt()
	if s.pollState.Load() != notPolled {
		go s.servePolled(new(PollBatch), true)
	}
}
