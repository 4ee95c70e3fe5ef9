package codec

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// Config describes a listener. All fields are required.
type Config struct {
	// Name names the protocol in logs and monitoring.
	Name string
	// Address is host:port. Port 0 selects a free one.
	Address string
	// NewCodec returns the codec of a new connection. Calls may be concurrent.
	NewCodec func() Codec
}

// Listener serves one protocol on one TCP port. It is safe for concurrent use.
type Listener struct {
	config Config
	broker *broker.Broker
	socket *netio.Listener
	closed atomic.Bool
}

// Listen serves a protocol. The broker must have started, so a module calls it from Component.Listen or Prepare.
//
// The listener has the TLS settings of the NATS client port, and follows their reloads: if that port requires TLS or a
// client certificate, so does this one. The handshake comes before the greeting. TCP keep-alive finds dead clients.
func Listen(b *broker.Broker, c Config) (*Listener, error) {
	switch {
	case c.Name == "" || c.Address == "" || c.NewCodec == nil:
		return nil, errors.New("codec.Listen needs a Name, an Address and NewCodec")
	case b == nil || !b.Sessions().Started():
		return nil, fmt.Errorf("cannot listen for %s clients before the NATS listener: use Component.Listen", c.Name)
	case !b.Accepting():
		return nil, fmt.Errorf("cannot listen for %s clients: the server is shutting down", c.Name)
	}
	l := &Listener{config: c, broker: b}
	var err error
	l.socket, err = b.Sessions().Listen(session.ListenConfig{
		Address:  c.Address,
		Protocol: session.Protocol{Type: auth.Module, NewCodec: l.newConnection},
		TLS:      l.tls,
		Bound:    func(socket *netio.Listener) { socket.KeepAlive = true },
	})
	if err != nil {
		return nil, fmt.Errorf("cannot listen for %s clients: %w", c.Name, err)
	}
	b.Sessions().Log().Noticef("Listening for %s clients on %s", c.Name, l.Addr())
	return l, nil
}

// tls returns the settings for the next connection, or nil.
func (l *Listener) tls() *session.TLS {
	shared := l.broker.ClientProtocol().Settings().TLS
	if shared == nil {
		return nil
	}
	own := *shared
	own.First = !own.AllowPlain // otherwise the client's first byte decides
	own.Fallback = 0
	return &own
}

// Addr returns the address that the listener is bound to.
func (l *Listener) Addr() net.Addr { return l.socket.Addr() }

// Close closes the port and the connections that it has accepted. It does nothing on a nil or closed listener.
func (l *Listener) Close() {
	if l == nil {
		return
	}
	l.closed.Store(true)
	l.socket.Close()
	for _, conn := range l.broker.Sessions().Conns() {
		if c, ours := conn.Codec().(*connection); ours && c.listener == l {
			conn.Close(session.ServerShutdown)
		}
	}
}
