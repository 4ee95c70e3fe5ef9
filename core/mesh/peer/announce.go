package peer

import (
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio/buffer"
)

// announceBatch is the number of bytes of interest lines that are queued at a time.
const announceBatch = 60 << 10

// announcer sends one account's local interest on a connection.
type announcer struct {
	conn    *Conn
	account *delivery.Account
	// permissions is written under both the connection's interest lock and the lock of the account's local interest.
	permissions *account.Permissions
}

// announceLocked starts, adjusts or ends the announcement of an account, as the policy demands.
func (x *interestExchange) announceLocked(a *delivery.Account) {
	if x.gateway != nil {
		x.gateway.announce(x.conn, a)
		return
	}
	carried := x.policy.Carries != nil && x.policy.Carries(a.Name()) && x.conn.host.account(a.Name()) == a
	n, permissions := x.announcers[a], x.policy.Permissions
	switch {
	case n == nil && carried:
		if x.announcers == nil {
			x.announcers = make(map[*delivery.Account]*announcer)
		}
		x.announcers[a] = &announcer{conn: x.conn, account: a, permissions: permissions}
		a.LocalInterest().Watch(x.announcers[a], x.conn.originSupport())
	case n == nil:
	case !carried:
		delete(x.announcers, a)
		a.LocalInterest().Unwatch(n, true)
	case n.permissions != permissions:
		a.LocalInterest().Snapshot(x.conn.originSupport(), func(all []interest.Entry) {
			n.setPermissions(permissions, all)
		})
	}
}

// originSupport returns which interest of leaf nodes is announced as theirs. Without an origin in LS-, one leaf node's
// withdrawal would remove the others' interest too.
func (c *Conn) originSupport() interest.OriginSupport {
	switch r := c.remote.Load(); {
	case r.LeafSupport.NoOrigin:
		return interest.AllOrigins
	case r.LeafSupport.Origin && r.LeafSupport.UnsubOrigin:
		return interest.NamedOrigins
	}
	return interest.NoOrigins
}

func (x *interestExchange) stopAnnouncingLocked(a *delivery.Account) {
	a.LocalInterest().Unwatch(x.announcers[a], false)
	delete(x.announcers, a)
}

// Reannounce sends the local interest for which again is true once more.
func (c *Conn) Reannounce(again func(subject, queue string) bool) {
	x := &c.interest
	x.mu.Lock()
	defer x.mu.Unlock()
	for a, n := range x.announcers {
		a.LocalInterest().Snapshot(c.originSupport(), func(all []interest.Entry) {
			n.send(all, func(i *interest.Entry) bool {
				return allows(n.permissions, i) && again(i.Subject, i.Queue)
			})
		})
	}
}

// InterestChanged implements [interest.Watcher].
func (n *announcer) InterestChanged(changes []interest.Entry) {
	n.send(changes, func(i *interest.Entry) bool { return allows(n.permissions, i) })
}

// setPermissions sends the interest that becomes allowed, and withdraws the interest that becomes forbidden.
func (n *announcer) setPermissions(p *account.Permissions, all []interest.Entry) {
	n.send(all, func(i *interest.Entry) bool {
		was := allows(n.permissions, i)
		if was {
			i.Count = 0
		}
		return was != allows(p, i)
	})
	n.permissions = p
}

// allows treats wildcards as text, so a wildcard subscription needs an allow entry that is at least as wide.
func allows(p *account.Permissions, i *interest.Entry) bool {
	return p == nil || p.CanPublish([]byte(i.Subject))
}

// send queues a line for each entry that include accepts. The lines precede every message that is sent later, so the
// interest in a reply subject reaches the peer before the request.
func (n *announcer) send(entries []interest.Entry, include func(*interest.Entry) bool) {
	n.sendLines(entries, func(i *interest.Entry) bool { return !i.StreamMark && include(i) })
	isMark := func(i interest.Entry) bool { return i.StreamMark }
	if n.conn.target.Peer().Audiences && slices.ContainsFunc(entries, isMark) { // a mark must follow its interest
		n.sendLines(entries, func(i *interest.Entry) bool { return i.StreamMark && include(i) })
	}
}

func (n *announcer) sendLines(entries []interest.Entry, include func(*interest.Entry) bool) {
	c, name := n.conn, n.account.Name()
	traced := c.target.Logged() && c.traces(name)
	if c.target.Peer().ImpliedAccount {
		name = ""
	}
	b := buffer.New(min(len(entries)*64, announceBatch))
	defer b.Free()
	for i := range entries {
		if e := &entries[i]; include(e) && c.fitsLine(name, e) {
			start := len(b.B)
			if e.Origin == "" {
				b.B = c.target.Peer().Dialect.AppendInterest(b.B, name, e.Subject, e.Queue, e.Count)
			} else {
				b.B = peerproto.AppendOriginInterest(b.B, e.Origin, name, e.Subject, e.Queue, e.Count)
			}
			if e.StreamMark {
				peerproto.ToStreamMark(b.B[start:])
			}
			if traced {
				c.traceSent(b.B[start:])
			}
		}
		if len(b.B) >= announceBatch || i == len(entries)-1 && len(b.B) > 0 {
			c.target.Outbox().Post(b.B)
			b.B = b.B[:0]
		}
	}
}
