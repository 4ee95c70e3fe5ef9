package netio

import (
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// socket reads and writes one connection.
type socket interface {
	outbox.Transport
	// serve feeds h through in until the connection ends, and then calls end. It returns earlier if another goroutine
	// takes over.
	serve(h Handler, in input, end func(err error))
	// blocking reports whether reads hold their buffer while they wait.
	blocking() bool
	// hasHungUp reports whether the peer is known to have closed its side. Any goroutine may call it.
	hasHungUp() bool
	// unreadInput returns InputPending if bytes or the end of the input wait in the socket. Any goroutine may call it.
	unreadInput() InputState
	// closeWrite sends FIN and returns the read side, or nil if no more input can arrive or the socket is not TCP.
	// Nothing may be reading or writing.
	closeWrite() halfClosed
	// close closes the connection, optionally with a TCP reset. Nothing may be reading or writing.
	close(reset bool)
}

// portableSocket serves any net.Conn with its own goroutine.
type portableSocket struct {
	conn     net.Conn
	tryWrite func(bufs [][]byte) (int, error) // nil if conn cannot write without blocking
	eof      bool                             // the peer has closed its side
}

// tcpConn is a TCP connection of the system's network or an injected one.
type tcpConn interface {
	halfClosed
	CloseWrite() error
	SetLinger(seconds int) error
}

// tryWriter is a connection of an injected network that can write without blocking.
type tryWriter interface {
	TryWrite(bufs [][]byte) (int, error)
}

// idleReporter is a connection in memory that knows whether a Read waits, with nothing on its way.
type idleReporter interface {
	ReaderIsIdle() bool
}

// hangUpReporter is a connection in memory that knows whether its peer has closed, even if input is still unread.
type hangUpReporter interface {
	HasHungUp() bool
}

func newPortableSocket(conn net.Conn) *portableSocket {
	if injected, ok := conn.(tryWriter); ok {
		return &portableSocket{conn: conn, tryWrite: injected.TryWrite}
	}
	return &portableSocket{conn: conn, tryWrite: nonBlockingWriter(conn)}
}

func (s *portableSocket) serve(h Handler, in input, end func(err error)) {
	duty := runqueue.Duty{Resume: func() { s.serve(h, in, end) }}
	for {
		ended, err := s.readOnce(h, in)
		t := h.Link().takeTurn()
		if ended {
			t.End()
			in.Release()
			end(err)
			return
		}
		in.Shrink()
		if !t.Run(duty) {
			return
		}
	}
}

// readOnce reads and feeds the handler, and reports whether the connection has ended.
func (s *portableSocket) readOnce(h Handler, in input) (ended bool, err error) {
	link := h.Link()
	link.handling.Store(false)
	n, err := s.conn.Read(in.Space())
	link.handling.Store(true)
	if n > 0 && link.feed(in, h, n) == Closed {
		return true, nil
	}
	s.eof = errors.Is(err, io.EOF)
	return err != nil, readFailure(err)
}

func (s *portableSocket) blocking() bool { return true }

func (s *portableSocket) hasHungUp() bool {
	conn, canTell := s.conn.(hangUpReporter)
	return canTell && conn.HasHungUp()
}

func (s *portableSocket) unreadInput() InputState {
	switch conn, canTell := s.conn.(idleReporter); {
	case !canTell:
		return InputUnknown
	case conn.ReaderIsIdle():
		return InputHandled
	}
	return InputPending
}

func (s *portableSocket) closeWrite() halfClosed {
	if tcp, ok := s.conn.(tcpConn); ok && !s.eof && tcp.CloseWrite() == nil {
		return tcp
	}
	return nil
}

func (s *portableSocket) close(reset bool) {
	if tcp, ok := s.conn.(tcpConn); ok && reset {
		_ = tcp.SetLinger(0) // fails only if the connection is gone
	}
	s.conn.Close()
}

// TryWrite implements [outbox.Transport].
func (s *portableSocket) TryWrite(bufs [][]byte) (int, error) {
	if s.tryWrite == nil {
		return 0, nil
	}
	return s.tryWrite(bufs)
}

// Write implements [outbox.Transport].
func (s *portableSocket) Write(bufs [][]byte) (int, error) {
	total := 0
	for _, b := range bufs {
		n, err := s.conn.Write(b)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// Interrupt implements [outbox.Transport].
func (s *portableSocket) Interrupt() { interrupt(s.conn) }

// interrupt makes current and future reads and writes return.
func interrupt(conn interface{ SetDeadline(time.Time) error }) {
	_ = conn.SetDeadline(time.Unix(1, 0)) // fails only if the connection is closed
}

// readFailure returns err, or nil if it means that the peer closed the connection or that it was interrupted.
func readFailure(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
