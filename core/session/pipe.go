package session

import (
	"crypto/tls"
	"net"
	"net/netip"

	"github.com/trellismq/trellis/core/netio"
)

// Origin describes the remote client for which a connection in memory stands. The zero value stands for none.
type Origin struct {
	Remote  netip.AddrPort
	TLS     *tls.ConnectionState // nil without TLS
	MapUser bool                 // the client certificate names the user
}

// ServePipe serves a new connection in memory, and returns the client's end.
func (m *Manager) ServePipe(p *Protocol, from Origin) (net.Conn, error) {
	client, server := netio.Pipe(from.Remote)
	nc, err := m.config.Network.Adopt(server)
	if err != nil {
		return nil, ErrClosed
	}
	c := m.newConn(p, nc.Transport(), nc.RemoteAddr())
	if from.TLS != nil {
		c.tls.Store(&tlsInfo{conn: completedHandshake(*from.TLS), mapUser: from.MapUser})
	}
	if err := m.admit(c); err != nil {
		nc.Close()
		return nil, err
	}
	go nc.Serve(c)
	return client, nil
}

// handshake is the part of tls.Conn that a session needs.
type handshake interface{ ConnectionState() tls.ConnectionState }

// completedHandshake is the handshake of a connection that a module has accepted.
type completedHandshake tls.ConnectionState

func (h completedHandshake) ConnectionState() tls.ConnectionState { return tls.ConnectionState(h) }
