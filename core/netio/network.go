package netio

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/logf"
	"github.com/trellismq/trellis/internal/base/wait"
)

// Bounds of the back-off after a failed accept.
const (
	minAcceptBackoff = 10 * time.Millisecond
	maxAcceptBackoff = time.Second
)

// Network owns what the listeners and connections of one server share. It is safe for concurrent use.
type Network struct {
	clock   *timing.Clock
	log     logf.Logger
	host    hostnet.Network
	reserve *descriptors.Reserve
	ctx     context.Context
	cancel  context.CancelFunc
	// handshakeSlots limits the ClientHellos that are answered at a time to the number of processors.
	handshakeSlots chan struct{}
	workSlots      *workSlots
	active         sync.WaitGroup // listeners, connections and poller goroutines
	lingerLimits   lingerLimits
	lingering      atomic.Int32 // closed connections whose sockets are still being read

	startPoller sync.Once
	poller      *poller // nil if there is none

	mu     sync.Mutex
	closed bool
	held   map[string]chan struct{} // by kind of listener; closed by the release
}

// NewNetwork returns a network without listeners.
func NewNetwork(c *timing.Clock, log logf.Logger) *Network {
	n := &Network{clock: c, log: log, handshakeSlots: make(chan struct{}, runtime.GOMAXPROCS(0))}
	n.workSlots = newWorkSlots(runtime.GOMAXPROCS(0))
	// Protocols have their own pings. TCP keep-alive would cost extra system calls per connection.
	n.host = hostnet.System{KeepAlive: -1}
	n.reserve = descriptors.NewReserve(func(format string, args ...any) { log.Errorf(format, args...) })
	n.lingerLimits = defaultLingerLimits
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// SetHost replaces the system's network. It must precede the first listener and connection.
func (n *Network) SetHost(host hostnet.Network) { n.host = host }

// SetReserve replaces the reserve of descriptors. It must precede the first listener and connection.
func (n *Network) SetReserve(reserve *descriptors.Reserve) { n.reserve = reserve }

// Host returns the network on which listeners and connections are opened.
func (n *Network) Host() hostnet.Network { return n.host }

// Close closes all listeners and waits until every connection has finished. The caller must have told the handlers
// to close.
func (n *Network) Close() {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.cancel()
	n.startPoller.Do(func() {})
	n.poller.close()
	n.active.Wait()
}

// Hold makes the listeners of some kinds that start from now on accept nothing until release is called. Connections
// wait in the backlog meanwhile.
func (n *Network) Hold(kinds ...string) (release func()) {
	released := make(chan struct{})
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held == nil {
		n.held = make(map[string]chan struct{})
	}
	for _, kind := range kinds {
		n.held[kind] = released
	}
	return sync.OnceFunc(func() { close(released) })
}

// Holds reports whether connections of a kind are held.
func (n *Network) Holds(kind string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case <-n.held[kind]:
		return false
	default:
		return n.held[kind] != nil
	}
}

// AwaitRelease returns when connections of a kind are no longer held, or ctx ends.
func (n *Network) AwaitRelease(ctx context.Context, kind string) {
	n.mu.Lock()
	released := n.held[kind]
	n.mu.Unlock()
	if released != nil {
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
}

// track adds a listener or connection for Close to wait for, and reports false if the network is closed.
func (n *Network) track() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.active.Add(1)
	}
	return !n.closed
}

// sharedPoller returns the poller, which starts on first use.
func (n *Network) sharedPoller() *poller {
	n.startPoller.Do(func() {
		var err error
		if n.poller, err = newPoller(&n.active, n.reserve); err != nil {
			n.log.Warnf("Using one goroutine per connection: %v", err)
		}
	})
	return n.poller
}

// Dial opens a TCP connection. See [Network.Adopt].
func (n *Network) Dial(ctx context.Context, address string) (*Conn, error) {
	conn, err := n.host.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return n.Adopt(conn)
}

// Adopt takes over an open connection, and closes it on error. The caller must serve or close the result.
func (n *Network) Adopt(conn net.Conn) (*Conn, error) { return n.adopt(conn, false) }

func (n *Network) adopt(conn net.Conn, refused bool) (*Conn, error) {
	if !n.track() {
		conn.Close()
		return nil, net.ErrClosed
	}
	c := &Conn{network: n, conn: conn, remote: remoteAddr(conn), refused: refused}
	var err error
	// The reserve may close a refused connection at any time, which only the portable socket survives.
	if tcp, ok := conn.(*net.TCPConn); ok && !refused {
		c.socket, err = newTCPSocket(tcp, n.sharedPoller())
	} else {
		c.socket = newPortableSocket(conn)
	}
	if err != nil {
		conn.Close()
		n.active.Done()
		return nil, err
	}
	return c, nil
}

// Listener accepts TCP connections for one protocol.
type Listener struct {
	network  *Network
	listener net.Listener
	kind     string
	release  func() bool // cancels the close that Network.Close would trigger

	// KeepAlive turns on TCP keep-alive, for a protocol that may have no pings. Set it before Start.
	KeepAlive bool
	// Class is that of clients, whose protocol must end a connection that is [Conn.Refused] with an error. Refused
	// connections of other classes are closed at once. Set it before Start.
	Class descriptors.Class
}

// Listen opens a TCP listener. kind names its connections in log lines, as in "client".
func (n *Network) Listen(kind, address string) (*Listener, error) {
	listener, err := n.host.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	if hostnet.IsSystem(n.host) {
		n.sharedPoller() // needs descriptors, which may have run out by the first accept
	}
	release := context.AfterFunc(n.ctx, func() { listener.Close() })
	return &Listener{network: n, listener: listener, kind: kind, release: release}, nil
}

// Addr returns the address that the listener is bound to.
func (l *Listener) Addr() *net.TCPAddr { return l.listener.Addr().(*net.TCPAddr) }

// Close stops accepting. Open connections stay open.
func (l *Listener) Close() {
	l.release()
	l.listener.Close()
}

// Start passes each new connection to accept, which must not block, and must serve or close the connection.
func (l *Listener) Start(accept func(*Conn)) {
	if l.network.track() {
		go l.acceptLoop(accept)
	}
}

func (l *Listener) acceptLoop(accept func(*Conn)) {
	n := l.network
	defer n.active.Done()
	n.AwaitRelease(n.ctx, l.kind)
	backoff := wait.Backoff{First: minAcceptBackoff, Limit: maxAcceptBackoff}
	for {
		conn, err := l.listener.Accept()
		switch {
		case err == nil:
			backoff.Reset()
			l.pass(conn, accept)
		case errors.Is(err, net.ErrClosed):
			return
		default: // most likely out of file descriptors
			delay := backoff.Next()
			n.log.Errorf("Error accepting a %s connection: %v; trying again in %v", l.kind, err, delay)
			n.clock.Sleep(n.ctx, delay)
		}
	}
}

// pass gives a new connection to accept.
func (l *Listener) pass(conn net.Conn, accept func(*Conn)) {
	refused := !l.network.reserve.Admit(conn, l.Class, l.kind)
	if refused && l.Class != descriptors.Clients {
		conn.Close()
		return
	}
	if tcp, isTCP := conn.(*net.TCPConn); isTCP && l.KeepAlive {
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true}) // a broken socket fails its first read
	}
	if c, err := l.network.adopt(conn, refused); err == nil { // otherwise the peer or the network has closed it
		accept(c)
	}
}
