package relay

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
)

// Faulty is a TCP address that leads to a server until a test makes it fail. It is safe for concurrent use.
type Faulty struct {
	// Addr is HOST:PORT on the loopback interface.
	Addr string

	tb     testing.TB
	target string

	mu       sync.Mutex   // guards all below
	changed  sync.Cond    // signals changes of dropping and links
	listener net.Listener // nil while connections are refused
	tls      *tls.Config
	dropping bool
	hangsUp  bool
	discards bool // see DiscardAbandoned
	links    map[*link]bool
	accepted int
}

// link is one connection through the relay.
type link struct {
	client, server net.Conn
	forgotten      bool
	held           []byte // has been read from the client ahead of time; belongs to the goroutine that reads
}

// NewFaulty starts a relay that ends with the test. The target is HOST:PORT, or the absolute path of a Unix socket.
func NewFaulty(tb testing.TB, target string) *Faulty {
	tb.Helper()
	f := &Faulty{Addr: freeport.Addr(tb), tb: tb, target: target, links: make(map[*link]bool)}
	f.changed.L = &f.mu
	f.Restore()
	tb.Cleanup(f.Refuse)
	return f
}

// ServeTLS makes the relay the TLS server of new connections.
func (f *Faulty) ServeTLS(config *tls.Config) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tls = config
}

// Refuse closes all connections and refuses new ones, as a server does that has stopped.
func (f *Faulty) Refuse() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.listener != nil {
		f.listener.Close()
		f.listener = nil
	}
	for l := range f.links {
		f.closeLocked(l)
	}
}

// HangUp closes all connections, and each new one after accepting it, as a proxy does whose server has stopped.
func (f *Faulty) HangUp() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hangsUp = true
	for l := range f.links {
		f.closeLocked(l)
	}
}

// Drop lets nothing pass, on old and new connections. Like TCP, the relay delivers it after Restore.
func (f *Faulty) Drop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dropping = true
}

// DiscardAbandoned makes Restore deliver nothing of a connection that its client has closed during a Drop. Otherwise
// the server gets the data and the close at once, and chance decides how much of the data it acts on.
func (f *Faulty) DiscardAbandoned() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.discards = true
}

// Forget lets nothing pass on the open connections ever again, and tells neither side. New connections work.
func (f *Faulty) Forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for l := range f.links {
		l.forgotten = true
	}
}

// Restore ends Refuse, HangUp and Drop.
func (f *Faulty) Restore() {
	f.tb.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dropping = false
	f.hangsUp = false
	f.changed.Broadcast()
	if f.listener != nil {
		return
	}
	poll.Until(f.tb, func() (err error) { // a process that is being forked may still hold the last listener
		f.listener, err = net.Listen("tcp", f.Addr)
		return err
	})
	go f.accept(f.listener)
}

// Accepted returns the number of connections so far.
func (f *Faulty) Accepted() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.accepted
}

func (f *Faulty) accept(listener net.Listener) {
	network := "tcp"
	if filepath.IsAbs(f.target) {
		network = "unix"
	}
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial(network, f.target)
		if err != nil {
			client.Close()
			continue
		}
		f.join(listener, &link{client: client, server: server})
	}
}

func (f *Faulty) join(from net.Listener, l *link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.listener != from || f.hangsUp {
		f.closeLocked(l)
		return
	}
	f.accepted++
	f.links[l] = true
	var client net.Conn = gated{l.client, f, l}
	if f.tls != nil {
		client = tls.Server(client, f.tls)
	}
	go f.forward(l, client, l.server)
	go f.forward(l, l.server, client)
}

func (f *Faulty) forward(l *link, to, from net.Conn) {
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			_, _ = to.Write(buffer[:n]) // the other direction notices a broken connection
		}
		if err != nil {
			break
		}
	}
	f.awaitPassage(l)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closeLocked(l)
}

// awaitPassage waits while nothing may pass on an open link. It reports whether the link may have been abandoned
// meanwhile, and must then be discarded.
func (f *Faulty) awaitPassage(l *link) (needsCheck bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.links[l] && (f.dropping || l.forgotten) {
		needsCheck = f.discards
		f.changed.Wait()
	}
	return needsCheck
}

func (f *Faulty) closeLocked(l *link) {
	l.client.Close()
	l.server.Close()
	delete(f.links, l)
	f.changed.Broadcast()
}

// gated is the client's side of a link. It is below TLS, so that a handshake is held up too.
type gated struct {
	net.Conn
	relay *Faulty
	link  *link
}

func (g gated) Read(p []byte) (int, error) {
	if l := g.link; len(l.held) > 0 {
		n := copy(p, l.held)
		l.held = l.held[n:]
		return n, nil
	}
	n, err := g.Conn.Read(p)
	needsCheck := g.relay.awaitPassage(g.link)
	if !needsCheck || err != nil {
		return n, err
	}
	err = g.readAhead()
	if err != nil {
		return 0, err
	}
	return n, nil
}

// readAhead takes what the client has sent so far. It returns an error if the client has closed the connection.
func (g gated) readAhead() (err error) {
	_ = g.SetReadDeadline(time.Now().Add(50 * time.Millisecond)) // fails only if the connection is closed
	g.link.held, err = io.ReadAll(g.Conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return g.SetReadDeadline(time.Time{})
	}
	return cmp.Or(err, io.EOF)
}

func (g gated) Write(p []byte) (int, error) {
	g.relay.awaitPassage(g.link)
	return g.Conn.Write(p)
}
