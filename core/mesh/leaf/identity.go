package leaf

import (
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Identity implements [peer.LeafRole]. The protocol does not say which client of the other side has published, so
// the publisher is the connection itself. One that this server has dialled has no user.
func (l *link) Identity() *transform.Identity {
	p := l.publisher.Load()
	b := l.state.Load()
	if p != nil || b == nil {
		return p
	}
	var id *auth.Identity
	if b.login != nil {
		id = b.login.identity.Load()
	}
	p = session.NewPublisher(id, b.Account.Name(), l.conn.Addr(), l.ID())
	l.publisher.Store(p)
	return p
}
