package peer

import (
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject"
)

// Policy says which interest and messages cross a connection.
type Policy struct {
	// Carries reports whether the local interest of an account is sent on the connection. It must not take locks.
	Carries func(account string) bool
	// Permissions limit the interest that is sent and the messages that are accepted (as publish rules), and the
	// interest that is accepted and the messages that are sent (as subscribe rules). Nil allows all.
	Permissions *account.Permissions
	// Imports are the publish rules that the peer has announced. Messages that it would refuse are not sent.
	Imports *account.Permissions
}

// interestExchange exchanges interest over one connection. It records the peer's interest even for accounts that are
// not active here, and turns it into subscriptions when they become active.
type interestExchange struct {
	conn *Conn

	mu         sync.Mutex
	closed     bool
	policy     Policy
	announcers map[*delivery.Account]*announcer
	gateway    *gatewayAnnouncers // nil unless it is an inbound gateway connection
	remote     map[string]*remoteAccount
	key        []byte // scratch
}

// remoteAccount is the peer's interest in one account.
type remoteAccount struct {
	name    string
	account *delivery.Account      // nil while it is not active
	entries map[string]remoteEntry // by subject, queue and origin
}

// remoteEntry is one RS+ or LS+. It is small because growing the map is much of the cost of a new route.
type remoteEntry struct {
	sub                  *delivery.Subscription // nil while the account is not active
	subjectLen, queueLen int32                  // within the key
	weight               int32
	leaf, streamMark     bool
}

// names returns the subject and the queue group of the entry with the given key.
func (e *remoteEntry) names(key string) (subject, queue string) {
	if e.queueLen > 0 {
		queue = key[e.subjectLen+1:][:e.queueLen]
	}
	return key[:e.subjectLen], queue
}

// SetPolicy applies a policy: it sends and withdraws local interest, and drops remote interest, as needed.
func (c *Conn) SetPolicy(p Policy) {
	x := &c.interest
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return
	}
	recheck := p.Permissions != x.policy.Permissions || p.Imports != x.policy.Imports ||
		c.target.Logged() != c.host.log.Trace()
	x.policy = p
	c.target.SetLogged(c.host.log.Trace())
	c.target.Peer().Permissions.Store(p.Permissions)
	c.target.Peer().Imports.Store(p.Imports)
	for _, a := range c.host.accounts.Range {
		x.announceLocked(a.(*delivery.Account))
	}
	if !recheck {
		return
	}
	for _, r := range x.remote {
		x.dropLocked(r, func(subject, queue string) bool { return !p.Permissions.CanSubscribe(subject, queue) })
	}
	for _, a := range c.host.accounts.Range {
		a.(*delivery.Account).Interest().Invalidate()
	}
}

// ForgetAccount drops the peer's interest in an account and stops announcing the local one, without telling the peer.
// Both sides do so when the account moves to another connection.
func (c *Conn) ForgetAccount(name string) {
	x := &c.interest
	x.mu.Lock()
	defer x.mu.Unlock()
	if r := x.remote[name]; r != nil {
		x.dropLocked(r, nil)
	}
	if a := c.host.account(name); x.announcers[a] != nil {
		x.stopAnnouncingLocked(a)
	}
}

// update applies RS+, RS-, LS+, LS- or a stream mark.
func (x *interestExchange) update(op *peerproto.Op) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return
	}
	r := x.remoteLocked(op)
	x.key = append(x.key[:0], op.Subject...)
	if op.Queue != nil {
		x.key = append(append(x.key, ' '), op.Queue...)
	}
	if op.Leaf {
		x.key = append(x.key, '\t')
		if x.conn.input.parser.UnsubOrigin {
			x.key = append(x.key, op.Origin...)
		}
	}
	e, known := r.entries[string(x.key)]
	switch {
	case op.Kind == peerproto.OpMark, op.Kind == peerproto.OpUnmark:
		r.setStreamMark(string(x.key), op.Kind == peerproto.OpMark)
	case op.Kind == peerproto.OpUnsub:
		delete(r.entries, string(x.key))
		if e.sub != nil {
			e.sub.Remove()
		}
	case !known:
		x.addLocked(r, op)
	case int(e.weight) != op.Weight:
		e.weight = int32(op.Weight)
		r.entries[string(x.key)] = e
		if e.sub != nil {
			e.sub.SetPeerWeight(op.Weight)
		}
	}
	if len(r.entries) == 0 {
		delete(x.remote, r.name)
	}
}

// setStreamMark changes the mark of an entry. Interest that was refused or withdrawn has none.
func (r *remoteAccount) setStreamMark(key string, marked bool) {
	e, known := r.entries[key]
	if !known {
		return
	}
	e.streamMark = marked
	r.entries[key] = e
	if e.sub != nil {
		e.sub.SetStreamMark(marked)
	}
}

func (x *interestExchange) remoteLocked(op *peerproto.Op) *remoteAccount {
	if r := x.remote[string(op.Account)]; r != nil {
		return r
	}
	name := x.conn.accountOf(op.Account)
	r := x.remote[name]
	if r == nil {
		if x.remote == nil {
			x.remote = make(map[string]*remoteAccount)
		}
		r = &remoteAccount{name: name, account: x.conn.host.account(name), entries: make(map[string]remoteEntry)}
		x.remote[name] = r
	}
	return r
}

// addLocked records new interest under x.key.
func (x *interestExchange) addLocked(r *remoteAccount, op *peerproto.Op) {
	key := string(x.key)
	e := remoteEntry{
		subjectLen: int32(len(op.Subject)), queueLen: int32(len(op.Queue)), weight: int32(op.Weight), leaf: op.Leaf,
	}
	switch name, queue := e.names(key); {
	case !subject.ValidSubscription(name):
		x.conn.Errorf("Ignoring interest in the invalid subject %q", name)
	case x.conn.leaf != nil && !x.conn.leaf.role.Accepts(name, queue, len(r.entries)):
	case !x.policy.Permissions.CanSubscribe(name, queue):
		x.conn.Debugf("Can not export %q, ignoring remote subscription request", name)
	default:
		x.subscribe(r, key, &e)
		r.entries[key] = e
	}
}

// subscribe gives e its subscription, or none if the account is not active.
func (x *interestExchange) subscribe(r *remoteAccount, key string, e *remoteEntry) {
	e.sub = nil
	name, queue := e.names(key)
	if r.account == nil {
		x.conn.host.activator.notice(r.name, name, queue)
		return
	}
	e.sub = delivery.NewSubscription(&x.conn.target, r.account, delivery.SubscriptionConfig{
		Subject: name, Queue: queue, Origin: x.conn.origin, PeerWeight: int(e.weight), Leaf: e.leaf,
		Cluster: x.clusterOf(key, e), StreamMark: e.streamMark,
	})
	_ = e.sub.Insert() // the subject is valid and the subscription is new
}

// clusterOf returns the cluster of the leaf node that has the interest, or "".
func (x *interestExchange) clusterOf(key string, e *remoteEntry) string {
	if link := x.conn.target.Peer().Leaf; link != nil {
		return link.Cluster
	}
	if e.leaf {
		if _, origin, _ := strings.Cut(key, "\t"); origin != peerproto.NoOrigin {
			return origin
		}
	}
	return ""
}

// dropLocked removes the entries for which drop is true, or all if it is nil.
func (x *interestExchange) dropLocked(r *remoteAccount, drop func(subject, queue string) bool) {
	var subs []*delivery.Subscription
	for key, e := range r.entries {
		if drop == nil || drop(e.names(key)) {
			delete(r.entries, key)
			if e.sub != nil {
				subs = append(subs, e.sub)
			}
		}
	}
	if len(subs) > 0 {
		r.account.RemovePeerInterest(subs)
	}
	if len(r.entries) == 0 {
		delete(x.remote, r.name)
	}
}

func (x *interestExchange) accountChanged(a *delivery.Account, active bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return
	}
	x.announceLocked(a)
	r := x.remote[a.Name()]
	if r == nil || active == (r.account == a) {
		return
	}
	r.account = a
	if !active {
		r.account = nil
	}
	for key, e := range r.entries {
		if e.sub != nil {
			e.sub.Remove()
		}
		x.subscribe(r, key, &e)
		r.entries[key] = e
	}
}

func (x *interestExchange) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closed = true
	x.gateway.close()
	for a := range x.announcers {
		x.stopAnnouncingLocked(a)
	}
	for _, r := range x.remote {
		x.dropLocked(r, nil)
	}
}

func (x *interestExchange) count() (n int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.remote {
		n += len(r.entries)
	}
	return n
}

// Subscription is one entry of a peer's interest.
type Subscription struct {
	Account, Subject, Queue string
	Weight                  int // of a queue group
	Delivered               int64
}

// Subscriptions returns the peer's interest, in no order.
func (c *Conn) Subscriptions() []Subscription {
	x := &c.interest
	x.mu.Lock()
	defer x.mu.Unlock()
	var all []Subscription
	for _, r := range x.remote {
		for key, e := range r.entries {
			s := Subscription{Account: r.name, Weight: int(e.weight)}
			s.Subject, s.Queue = e.names(key)
			if e.sub != nil {
				s.Delivered = e.sub.Delivered()
			}
			all = append(all, s)
		}
	}
	return all
}
