package natsconn

import (
	"cmp"
	"fmt"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/subject"
)

// PublishError reports a message that the user's permissions deny.
type PublishError struct{ User, Subject string }

func (e *PublishError) Error() string {
	return fmt.Sprintf("the streaming user %q may not publish to %.256q", e.User, e.Subject)
}

// User holds the permissions that in-process connections obey. The zero value allows everything. It is safe for
// concurrent use.
type User struct {
	grant atomic.Pointer[grant] // nil allows everything
}

type grant struct {
	user        string
	clock       clock.Clock
	permissions *account.Permissions
	replies     *account.Replies // nil without allow_responses
}

// SetPermissions applies a user's permissions, which may be nil, to open connections too. The permission to
// respond expires on c.
func (u *User) SetPermissions(name string, p *account.Permissions, c clock.Clock) {
	if p == nil {
		u.grant.Store(nil)
		return
	}
	g := &grant{user: name, permissions: p, clock: c}
	if r := p.Responses(); r != nil {
		g.replies = account.NewReplies(*r)
	}
	u.grant.Store(g)
}

// Restrict returns a network whose connections have only the user's permissions.
func (u *User) Restrict(n Network) Network { return restricted{n, u} }

// receives reports whether the user may get m, and if so permits its response.
func (u *User) receives(m *Message) bool {
	g := u.grant.Load()
	if g == nil {
		return true
	}
	if !g.permissions.CanSubscribe(subject.View(m.Subject), "") {
		return false
	}
	if g.replies != nil && len(m.Reply) > 0 && !g.permissions.CanPublish(m.Reply) {
		g.replies.Track(m.Reply, g.clock.Now())
	}
	return true
}

type restricted struct {
	network Network
	user    *User
}

func (n restricted) Connect(name string, h Handler) (Conn, error) {
	checked := h
	checked.Handle = func(m *Message) {
		if n.user.receives(m) {
			h.Handle(m)
		}
	}
	conn, err := n.network.Connect(name, checked)
	if err != nil {
		return nil, err
	}
	return restrictedConn{conn, n.user}, nil
}

type restrictedConn struct {
	Conn
	user *User
}

func (c restrictedConn) Subscribe(name string) error {
	if g := c.user.grant.Load(); g != nil && !g.permissions.CanSubscribe(name, "") {
		return fmt.Errorf("the streaming user %q may not subscribe to %q", g.user, name)
	}
	return c.Conn.Subscribe(name)
}

func (c restrictedConn) Send(batch []Outgoing) error {
	g := c.user.grant.Load()
	if g == nil {
		return c.Conn.Send(batch)
	}
	var denied error
	err := sendAllowed(c.Conn, batch, func(name []byte) bool {
		allowed := g.permissions.CanPublish(name) || g.replies != nil && g.replies.Use(name, g.clock.Now())
		if !allowed && denied == nil {
			denied = &PublishError{g.user, string(name)}
		}
		return allowed
	})
	return cmp.Or(err, denied)
}
