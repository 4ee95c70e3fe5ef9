package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// ListenError says that the client listener could not be opened.
type ListenError struct {
	Address string
	Err     error
}

func (e *ListenError) Error() string {
	return fmt.Sprintf("Error listening on port: %s, %q", e.Address, e.Err)
}

func (e *ListenError) Unwrap() error { return e.Err }

// Start opens the client listener, unless Options.DontListen is set.
func (b *Broker) Start() error {
	b.sessions.MarkStarted()
	o := &b.options
	if o.DontListen {
		return nil
	}
	address := net.JoinHostPort(o.Host, strconv.Itoa(max(o.Port, 0)))
	_, err := b.sessions.Listen(session.ListenConfig{
		Address: address, Protocol: b.nats.Protocol(auth.Standard), ProxyProtocol: o.ProxyProtocol,
		TLS: func() *session.TLS { return b.nats.Settings().TLS },
		Bound: func(l *netio.Listener) {
			b.nats.SetPort(l.Addr().Port)
			b.mu.Lock()
			defer b.mu.Unlock()
			b.mu.listener = l
		},
	})
	if err != nil && !errors.Is(err, ErrClosed) {
		return &ListenError{Address: address, Err: err}
	}
	return err
}

// Addr returns the address of the client listener, or nil if there is none.
func (b *Broker) Addr() net.Addr {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.listener == nil {
		return nil
	}
	return b.mu.listener.Addr()
}

// URL returns the URL at which clients on this machine reach the broker, or "" if it does not listen.
func (b *Broker) URL() string {
	addr, ok := b.Addr().(*net.TCPAddr)
	if !ok {
		return ""
	}
	host := addr.IP.String()
	if addr.IP.IsUnspecified() {
		host = "127.0.0.1"
	}
	return "nats://" + net.JoinHostPort(host, strconv.Itoa(addr.Port))
}

// Accepting reports whether the broker takes connections: after Start, and before lame duck mode or Shutdown.
func (b *Broker) Accepting() bool {
	return b.sessions.Accepting() && (b.options.DontListen || b.Addr() != nil)
}

// InProcessConn returns a client connection that does not use the network.
func (b *Broker) InProcessConn() (net.Conn, error) {
	return b.sessions.ServePipe(new(b.nats.PipeProtocol(auth.InProcess)), session.Origin{})
}

// LameDuck sets the pace of lame duck mode.
type LameDuck struct {
	Grace    time.Duration // before the first client is closed
	Duration time.Duration // until the last one is closed, including Grace
}

// Leave enters lame duck mode, for good. It closes the listener and asks clients to move to other servers. After the
// grace period it closes the remaining ones, without an error, in random order over the rest of the duration. It
// returns when that is done, there is no client, or ctx ends. The caller then calls Shutdown.
func (b *Broker) Leave(ctx context.Context, l LameDuck) {
	b.sessions.Leave(ctx, session.LameDuck{Grace: l.Grace, Duration: l.Duration, Notify: b.nats.AnnounceLameDuck})
}
