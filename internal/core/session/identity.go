package session

import (
	"net/netip"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// NewPublisher describes a connection to transforms. It uses only what the authenticator says, never a name that the
// client merely sent. id is nil without a login.
func NewPublisher(id *auth.Identity, account string, remote netip.AddrPort, connection uint64) *transform.Identity {
	p := &transform.Identity{Account: account, ID: connection}
	if id != nil {
		p.Tags = id.Tags
	}
	if id != nil && id.User != redacted { // a shared token names no user
		p.User = id.User
	}
	if remote.IsValid() {
		p.Address = remote.Addr().Unmap().String()
	}
	return p
}

// Identity implements [delivery.Sender].
func (s *sender) Identity() *transform.Identity {
	c := s.conn()
	g := c.login.grant.Load()
	if g == nil {
		return NewPublisher(nil, c.Account().Name(), c.Remote(), c.ID())
	}
	p := g.publisher.Load()
	if p == nil {
		p = NewPublisher(g.identity, g.account.Name(), c.Remote(), c.ID())
		g.publisher.Store(p)
	}
	return p
}
