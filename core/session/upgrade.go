package session

import (
	"cmp"
	"crypto/tls"
	"net/netip"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/sdk/auth"
)

// Upgrade describes a connection that an HTTP request has switched to a client protocol.
type Upgrade struct {
	TLS     *tls.Conn // nil without TLS
	MapUser bool      // the client certificate names the user
	Request Request
	// Reverify calls [TLS.Reverify] with the listener's current settings. It is nil without TLS.
	Reverify func() error
}

// Request is what a connection keeps of its HTTP request.
type Request struct {
	ForwardedFor               netip.Addr // appears only in the log, since any client can send it
	User, Password, Token, JWT string     // from cookies
}

// AttachUpgraded is Attach for a connection whose upgrade is complete. The caller must serve nc with the result, or
// close it after an error.
func (m *Manager) AttachUpgraded(p *Protocol, nc *netio.Conn, u Upgrade) (*Conn, error) {
	c := m.newConn(p, nc.Transport(), nc.RemoteAddr())
	if u.Request != (Request{}) {
		c.request = new(u.Request)
	}
	if u.TLS != nil {
		c.tls.Store(&tlsInfo{conn: u.TLS, mapUser: u.MapUser})
	}
	if err := m.admitSocket(c, nc); err != nil || u.Reverify == nil {
		return c, err
	}
	if err := u.Reverify(); err != nil {
		c.Errorf("TLS handshake error: %v", err)
		c.Close(TLSHandshake)
	}
	return c, nil
}

// AddCookies fills the empty credentials of a with those of the connection's HTTP request.
func (c *Conn) AddCookies(a *auth.Attempt) {
	if r := c.request; r != nil {
		a.User, a.Password = cmp.Or(a.User, r.User), cmp.Or(a.Password, r.Password)
		a.Token, a.JWT = cmp.Or(a.Token, r.Token), cmp.Or(a.JWT, r.JWT)
	}
}
