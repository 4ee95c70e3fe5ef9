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
		p.User = userName(id)
	}
	if remote.IsValid() {
		p.Address = remote.Addr().Unmap().String()
	}
	return p
}

// userName returns "" for a shared token, which names no user.
func userName(id *auth.Identity) string {
	if id.User == redacted {
		return ""
	}
	return id.User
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
		p.ClientID = g.attempt.ClientID()
		g.publisher.Store(p)
	}
	return p
}
