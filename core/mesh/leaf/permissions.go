package leaf

import (
	"reflect"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// When the permissions of a leaf node's user change, the hub applies them at once and tells the spoke. Each side then
// drops the interest that they forbid, and announces its own again. A spoke without the extension UpdatesPermissions
// has to reconnect instead.

// reviewPermissions applies the present permissions of the user who has logged in here.
func (l *link) reviewPermissions(b *binding) {
	l.permissionsMu.Lock()
	defer l.permissionsMu.Unlock()
	rules, err := session.RulesOf(&b.login.attempt, b.login.identity.Load(), b.Account.Account)
	if err == nil && reflect.DeepEqual(b.login.rules, rules) {
		return
	}
	user, old := effectivePermissions(rules), b.gate.Load()
	// With allow_responses the spoke does not know its permissions. If the other side is the hub, this side's entry
	// group depends on them.
	needsHandshake := user.Responses != nil || old.responses != nil || b.Spoke
	if err != nil || needsHandshake || !b.remote.Extensions.UpdatesPermissions || !l.conn.AnnouncesLeafInterest() {
		l.reconnectForPermissions()
		return
	}
	next := old.clone()
	filters, err := next.setUser(user)
	if err == nil {
		err = next.setLists(l, filters)
	}
	if err != nil {
		l.reconnectForPermissions()
		return
	}
	b.login.rules = rules
	b.gate.Store(next)
	user = withRights(user)
	update := peerproto.LeafInfo{NewPermissions: true,
		Import: announcedLists(user.Subscribe),
		Export: announcedLists(user.Publish)}
	l.conn.Send(update.Line())
	l.refreshInterest(next)
}

// receivePermissions applies the permissions that the hub now grants this side.
func (l *link) receivePermissions(info *peerproto.LeafInfo) {
	b := l.state.Load()
	next := b.gate.Load().clone()
	err := next.setLists(l, map[*filter]auth.Subjects{
		&next.grantedSend: listsOf(info.Export), &next.grantedReceive: listsOf(info.Import),
	})
	hasEntryServers := b.Spoke && l.manager.options.Load().Clustered
	if err != nil || hasEntryServers && entryGroup(l.ownCluster, b, next) != b.EntryGroup {
		l.reconnectForPermissions()
		return
	}
	b.gate.Store(next)
	l.refreshInterest(next)
}

func (l *link) refreshInterest(g *gate) {
	l.conn.Noticef("The permissions of the leafnode connection have changed")
	isAllowed := func(name, queue string) bool { return isControlSubject(name) || g.maySendSome(name, queue) }
	l.conn.RefreshLeafInterest(isAllowed)
}

// clone returns a copy that is to replace g, and needs a call of setLists.
func (g *gate) clone() *gate {
	next := *g
	next.isUpdate = true
	return &next
}

// currentGate holds the gate for a connection's present permissions. It implements [delivery.LeafGate].
type currentGate struct{ atomic.Pointer[gate] }

func (c *currentGate) MaySend(name []byte, queue string) bool { return c.Load().MaySend(name, queue) }
func (c *currentGate) HasDenyList() bool                      { return c.Load().HasDenyList() }
func (c *currentGate) Denies(stored []byte) bool              { return c.Load().Denies(stored) }
func (c *currentGate) HiddenSubjects() []string               { return c.Load().HiddenSubjects() }
func (c *currentGate) MayReceive(name []byte) bool            { return c.Load().MayReceive(name) }
func (c *currentGate) Holder() *account.Permissions           { return c.Load().Holder() }
func (c *currentGate) LetsIn(name []byte) bool                { return c.Load().LetsIn(name) }
func (c *currentGate) MayReceiveAll(pattern string) bool      { return c.Load().MayReceiveAll(pattern) }
func (c *currentGate) MayPublishEverything() bool             { return c.Load().MayPublishEverything() }
func (c *currentGate) MayJoin(name []byte, group string) bool { return c.Load().MayJoin(name, group) }
func (c *currentGate) UserRights() rights.Set                 { return c.Load().UserRights() }
func (c *currentGate) MayPresent(stored []byte) bool          { return c.Load().MayPresent(stored) }
func (c *currentGate) TracksReplies() bool                    { return c.Load().TracksReplies() }
func (c *currentGate) Sending(reply []byte)                   { c.Load().Sending(reply) }
func (c *currentGate) SendingTrace(to []byte)                 { c.Load().SendingTrace(to) }
func (c *currentGate) MaySendOriginal(name []byte) bool       { return c.Load().MaySendOriginal(name) }
func (c *currentGate) MayReceiveOriginal(name []byte) bool    { return c.Load().MayReceiveOriginal(name) }
func (c *currentGate) SendsCopies() bool                      { return c.Load().SendsCopies() }
func (c *currentGate) ReceivesCopy(name []byte) bool          { return c.Load().ReceivesCopy(name) }

func (c *currentGate) Domains() (local, remote string, separate bool) { return c.Load().Domains() }
