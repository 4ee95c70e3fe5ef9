package netio

import (
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
)

const (
	// pipeCapacity is the most unread bytes in each direction of a pipe.
	pipeCapacity = 64 << 10
	// pipeIdleBuffer is the largest buffer that an empty pipe keeps.
	pipeIdleBuffer = 4 << 10
)

// Pipe returns the two ends of a connection in memory. The server's end has the remote address, if that is valid.
//
// Unlike [net.Pipe] it behaves like TCP with a lingering close. It has a buffer, and what one end has written stays
// readable after that end closes. The other end's writes are then discarded until it has read everything, so a client
// that is still sending its login gets to read why it was refused.
func Pipe(remote netip.AddrPort) (client, server net.Conn) {
	up, down := newPipeBuffer(), newPipeBuffer()
	serverEnd := &pipeEnd{in: up, out: down, remote: pipeAddr{}}
	if remote.IsValid() {
		serverEnd.remote = net.TCPAddrFromAddrPort(remote)
	}
	return &pipeEnd{in: down, out: up, remote: pipeAddr{}}, serverEnd
}

type pipeAddr struct{}

func (pipeAddr) Network() string { return "pipe" }
func (pipeAddr) String() string  { return "pipe" }

// pipeBuffer is one direction of a pipe.
type pipeBuffer struct {
	mu      sync.Mutex // guards all fields
	changed sync.Cond
	data    []byte
	offset  int // of the first unread byte

	reader, writer pipeSide
	readerWaits    bool
	discardable    int // how many more bytes may be written after the reader has closed
}

// pipeSide is the state of a buffer's reader or writer.
type pipeSide struct {
	closed   bool
	deadline time.Time
	timer    *time.Timer // wakes it at the deadline; nil without one
}

func (s *pipeSide) err() error {
	switch {
	case s.closed:
		return io.ErrClosedPipe
	case !s.deadline.IsZero() && !time.Now().Before(s.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

func newPipeBuffer() *pipeBuffer {
	b := &pipeBuffer{discardable: defaultLingerLimits.bytes}
	b.changed.L = &b.mu
	return b
}

// update makes a change under the lock, and wakes the reader and the writer.
func (b *pipeBuffer) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	b.changed.Broadcast()
}

func (b *pipeBuffer) setDeadline(s *pipeSide, deadline time.Time) {
	b.update(func() {
		s.deadline = deadline
		if s.timer != nil {
			s.timer.Stop()
			s.timer = nil
		}
		if wait := time.Until(deadline); wait > 0 && !s.closed {
			s.timer = time.AfterFunc(wait, func() { b.update(func() {}) })
		}
	})
}

func (b *pipeBuffer) close(s *pipeSide) {
	b.update(func() { s.closed = true })
	b.setDeadline(s, time.Time{})
}

func (b *pipeBuffer) read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.reader.err() == nil && len(b.data) == 0 && !b.writer.closed {
		b.readerWaits = true
		b.changed.Wait()
		b.readerWaits = false
	}
	if err := b.reader.err(); err != nil {
		return 0, err
	}
	if len(b.data) == 0 {
		return 0, io.EOF
	}
	n := copy(p, b.data[b.offset:])
	b.offset += n
	if b.offset == len(b.data) {
		b.reset()
	}
	return n, nil
}

// reset empties the buffer, which makes room for the writer.
func (b *pipeBuffer) reset() {
	full := len(b.data) == pipeCapacity // more is likely to follow
	b.data = b.data[:0]
	b.offset = 0
	if cap(b.data) > pipeIdleBuffer && !full {
		b.data = nil
	}
	b.changed.Broadcast()
}

// put appends as much of p as fits. The caller holds the lock.
func (b *pipeBuffer) put(p []byte) (int, error) {
	if err := b.writer.err(); err != nil {
		return 0, err
	}
	if b.reader.closed {
		if b.discardable <= 0 {
			return 0, io.ErrClosedPipe
		}
		b.discardable -= len(p)
		return len(p), nil
	}
	n := min(len(p), pipeCapacity-len(b.data))
	if n > 0 {
		b.data = append(b.data, p[:n]...)
		b.changed.Broadcast()
	}
	return n, nil
}

// pipeEnd implements net.Conn.
type pipeEnd struct {
	in, out *pipeBuffer
	remote  net.Addr
	writing sync.Mutex // keeps the bytes of one Write together
}

func (e *pipeEnd) Read(p []byte) (int, error) {
	n, err := e.in.read(p)
	if err == io.EOF {
		e.out.update(func() { e.out.discardable = 0 })
	}
	return n, err
}

func (e *pipeEnd) Write(p []byte) (total int, _ error) {
	e.writing.Lock()
	defer e.writing.Unlock()
	e.out.mu.Lock()
	defer e.out.mu.Unlock()
	for {
		n, err := e.out.put(p[total:])
		total += n
		if err != nil || total == len(p) {
			return total, err
		}
		e.out.changed.Wait()
	}
}

// TryWrite implements tryWriter.
func (e *pipeEnd) TryWrite(bufs [][]byte) (total int, _ error) {
	e.out.mu.Lock()
	defer e.out.mu.Unlock()
	for _, p := range bufs {
		n, err := e.out.put(p)
		total += n
		if err != nil || n < len(p) {
			return total, err
		}
	}
	return total, nil
}

// ReaderIsIdle implements idleReporter.
func (e *pipeEnd) ReaderIsIdle() bool {
	e.in.mu.Lock()
	defer e.in.mu.Unlock()
	return e.in.readerWaits && len(e.in.data) == 0 && !e.in.writer.closed
}

func (e *pipeEnd) Close() error {
	e.in.close(&e.in.reader)
	e.out.close(&e.out.writer)
	return nil
}

func (e *pipeEnd) LocalAddr() net.Addr  { return pipeAddr{} }
func (e *pipeEnd) RemoteAddr() net.Addr { return e.remote }

func (e *pipeEnd) SetDeadline(t time.Time) error {
	e.in.setDeadline(&e.in.reader, t)
	return e.SetWriteDeadline(t)
}

func (e *pipeEnd) SetReadDeadline(t time.Time) error {
	e.in.setDeadline(&e.in.reader, t)
	return nil
}

func (e *pipeEnd) SetWriteDeadline(t time.Time) error {
	e.out.setDeadline(&e.out.writer, t)
	return nil
}
