package vnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// BufferSize is how many unread bytes each direction of a connection holds before writes block.
	BufferSize = 4 << 20
	// maxSegment is the most bytes that arrive at once on a narrow link.
	maxSegment = 16 << 10
	// handshakeWrites is how many writes of each end have no latency, at the instant of the dial.
	handshakeWrites = 8
)

// segment is bytes on their way. An empty one is the end of the stream.
type segment struct {
	data []byte
	due  time.Time
}

// conn is one end of a connection.
type conn struct {
	host    *Host
	link    *Link
	peer    *conn
	local   endpoint
	opened  time.Time
	changed sync.Cond

	input    []segment
	buffered int       // bytes in input
	nextRead time.Time // when a narrow link has room again
	writes   int
	reading  bool // a Read waits
	writing  bool // a Write is in progress, and others must not interleave with it

	readDeadline, writeDeadline time.Time

	writeClosed bool
	closed      bool
	brokenAt    time.Time // when writes begin to fail, because the peer is gone
}

func newConn(h *Host, link *Link, local endpoint) *conn {
	c := &conn{host: h, link: link, local: local, opened: time.Now()}
	c.changed.L = &h.network.mu
	h.network.conns[c] = struct{}{}
	return c
}

func (c *conn) LocalAddr() net.Addr  { return c.local.addr() }
func (c *conn) RemoteAddr() net.Addr { return c.peer.local.addr() }

// silent reports whether nothing arrives from the peer.
func (c *conn) silent() bool { return c.link.state == stalled || c.peer.host.silent }

func (c *conn) Read(p []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		due := c.nextArrival()
		switch {
		case c.closed:
			return 0, c.failure("read", net.ErrClosed)
		case passed(c.readDeadline):
			return 0, c.failure("read", os.ErrDeadlineExceeded)
		case passed(due):
			return c.receive(p)
		case due.IsZero() || !c.readDeadline.IsZero() && c.readDeadline.Before(due):
			due = c.readDeadline
		}
		c.reading = true
		waitUntil(&c.changed, due)
		c.reading = false
	}
}

// ReaderIsIdle reports whether a Read waits, with nothing on its way.
func (c *conn) ReaderIsIdle() bool {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	return c.reading && c.nextArrival().IsZero()
}

// nextArrival returns when the first segment can be read, or zero if that is unknown.
func (c *conn) nextArrival() time.Time {
	if len(c.input) == 0 || c.silent() {
		return time.Time{}
	}
	if c.buffered == BufferSize {
		c.input[0].due = c.opened
	}
	if c.nextRead.After(c.input[0].due) {
		return c.nextRead
	}
	return c.input[0].due
}

// receive reads the segments that are due. There is at least one.
func (c *conn) receive(p []byte) (total int, err error) {
	if len(c.input[0].data) == 0 {
		return 0, io.EOF
	}
	if c.link.rate > 0 {
		p = p[:min(len(p), maxSegment)]
	}
	for total < len(p) && len(c.input) > 0 && len(c.input[0].data) > 0 && passed(c.input[0].due) {
		first := &c.input[0]
		n := copy(p[total:], first.data)
		total += n
		first.data = first.data[n:]
		if len(first.data) == 0 {
			first.data = nil
			c.input = c.input[1:]
		}
	}
	if c.link.rate > 0 {
		c.nextRead = time.Now().Add(time.Duration(total) * time.Second / time.Duration(c.link.rate))
	}
	c.buffered -= total
	if c.peer.writing {
		c.peer.changed.Broadcast()
	}
	return total, nil
}

func (c *conn) Write(p []byte) (total int, err error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for c.writing {
		c.changed.Wait()
	}
	for {
		n, err := c.send(bytes.Clone(p[total:min(len(p), total+c.room())]))
		total += n
		if err != nil || total == len(p) {
			c.endWrite()
			return total, err
		}
		c.writing = true
		waitUntil(&c.changed, c.writeDeadline)
	}
}

func (c *conn) endWrite() {
	if c.writing {
		c.writing = false
		c.changed.Broadcast()
	}
}

// TryWrite writes as much as the buffer takes without blocking.
func (c *conn) TryWrite(bufs [][]byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	data := bytes.Join(bufs, nil)
	return c.send(data[:min(len(data), c.room())])
}

func (c *conn) room() int { return BufferSize - c.peer.buffered }

// send takes over data, for which there is room.
func (c *conn) send(data []byte) (int, error) {
	switch {
	case c.closed:
		return 0, c.failure("write", net.ErrClosed)
	case passed(c.writeDeadline):
		return 0, c.failure("write", os.ErrDeadlineExceeded)
	case c.writeClosed, !c.silent() && (passed(c.brokenAt) || c.peer.closed && c.room() == len(data)):
		return 0, c.failure("write", syscall.EPIPE)
	case len(data) > 0:
		c.enqueue(data)
	}
	return len(data), nil
}

func (c *conn) enqueue(data []byte) {
	due := time.Now()
	c.writes++
	if c.writes > handshakeWrites || due.After(c.opened) || c.link.slowHandshakes {
		due = due.Add(c.link.latency)
	}
	to := c.peer
	to.input = append(to.input, segment{data, due})
	to.buffered += len(data)
	if len(to.input) == 1 || to.buffered == BufferSize {
		to.changed.Broadcast()
	}
}

// CloseWrite ends the stream to the peer.
func (c *conn) CloseWrite() error { return c.change(c.closeWrite) }

func (c *conn) closeWrite() {
	if !c.writeClosed {
		c.writeClosed = true
		c.enqueue(nil)
	}
}

func (c *conn) Close() error { return c.change(c.close) }

func (c *conn) close() {
	c.closeWrite()
	c.closed = true
	delete(c.host.network.conns, c)
	if c.peer.brokenAt.IsZero() { // as in TCP, a write fails only after an earlier one could have been refused
		c.peer.brokenAt = time.Now().Add(3 * c.link.latency)
	}
	c.changed.Broadcast()
	c.peer.changed.Broadcast()
}

// abort drops the unread input, and makes the peer appear closed.
func (c *conn) abort() {
	c.input = []segment{{due: c.opened}}
	c.buffered = 0
	c.brokenAt = c.opened
}

// HasHungUp reports whether the end of the peer's stream has arrived, as a socket of Linux can.
func (c *conn) HasHungUp() bool {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	last := len(c.input) - 1
	return last >= 0 && len(c.input[last].data) == 0 && passed(c.input[last].due) && !c.silent()
}

// SetLinger does nothing: Close always delivers what was written.
func (c *conn) SetLinger(int) error { return nil }

func (c *conn) SetReadDeadline(t time.Time) error  { return c.change(func() { c.readDeadline = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.change(func() { c.writeDeadline = t }) }

func (c *conn) SetDeadline(t time.Time) error {
	return c.change(func() {
		c.readDeadline = t
		c.writeDeadline = t
	})
}

func (c *conn) change(apply func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	apply()
	c.changed.Broadcast()
	return nil
}

func (c *conn) failure(op string, err error) error {
	return &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// passed reports whether a time has come. The zero time never does.
func passed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// waitUntil is cond.Wait that also returns at a time, unless that is zero.
func waitUntil(cond *sync.Cond, t time.Time) {
	if !t.IsZero() {
		timer := time.AfterFunc(time.Until(t), func() {
			cond.L.Lock()
			defer cond.L.Unlock()
			cond.Broadcast()
		})
		defer timer.Stop()
	}
	cond.Wait()
}
