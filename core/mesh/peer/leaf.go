package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// The close reasons of leaf node connections.
const (
	DuplicateLeaf      Reason = "Duplicate Remote LeafNode Connection"
	SameClusterName    Reason = "Cluster Names Identical"
	MinimumVersion     Reason = "Minimum Version Required"
	TooManyLeafs       Reason = "Maximum Account Connections Exceeded"
	TooManyConnections Reason = "Maximum Connections Exceeded"
	AuthExpired        Reason = "Authentication Expired"
)

// LeafRole is the [Role] of a leaf node connection.
type LeafRole interface {
	Role
	// Refused handles the argument of -ERR.
	Refused(text string)
	// Accepts reports whether new interest of the other side is recorded, given how many entries it has.
	Accepts(subject, queue string, entries int) bool
	// Announces reports whether local interest is sent. It must not take locks.
	Announces(subject, queue string) bool
	// UseResponse and Denied deal with a message that the link's gate does not admit; see [delivery.Sender].
	UseResponse(subject []byte) bool
	Denied(subject []byte)
	// Describe adds the details of the connection that a service import may share.
	Describe(*requestinfo.Info)
	// Identity describes the connection to transforms.
	Identity() *transform.Identity
}

// leafState is what only leaf node connections have. Its methods accept nil.
type leafState struct {
	role      LeafRole
	closed    chan struct{}
	publisher delivery.Publisher // belongs to the goroutine that reads, like inBatch
	inBatch   bool
	fixed     []interest.Entry // announced besides the interest of the account

	mu      sync.Mutex
	unwatch func() // nil unless interest is being announced
}

// NewLeafConn is NewConn for a leaf node connection, whose handshake ends with [Conn.EstablishLeaf].
func (h *Host) NewLeafConn(socket *netio.Conn, role LeafRole, config Config) *Conn {
	config.Kind = delivery.KindLeaf
	c := h.NewConn(socket, role, config)
	c.leaf = &leafState{role: role, closed: make(chan struct{})}
	return c
}

// EstablishLeaf is Establish for a leaf node connection. It announces the given subjects and the account's interest.
func (c *Conn) EstablishLeaf(r Remote, link *delivery.LeafLink, subjects []string) {
	l := c.leaf
	r.Account = link.Account.Name()
	r.leaf = link
	r.ID += " " + strconv.FormatUint(c.ID(), 10) // each connection gets its own copy of a message
	c.target.SetLogged(c.host.log.Trace())
	c.Establish(r)
	l.publisher.Init(c.host.dispatcher, delivery.SourceConfig{
		Kind: delivery.KindLeaf, Own: &c.target, Peer: &c.target, Type: cmp.Or(c.config.Type, auth.Leafnode),
		Link: &c.input.link,
	}, (*leafSender)(c))
	l.publisher.Source().Bind(link.Account, nil)
	for _, name := range subjects {
		l.fixed = append(l.fixed, interest.Entry{Subject: name, Count: 1})
	}
	c.announceToLeaf()
}

// announceToLeaf sends all interest that the role allows, and from then on its changes.
func (c *Conn) announceToLeaf() {
	l := c.leaf
	w := &leafAnnouncer{announcer{conn: c, account: c.target.Peer().Leaf.Account}}
	w.InterestChanged(l.fixed)
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.Closed() {
		return
	}
	endPrevious := l.unwatch
	l.unwatch = l.publisher.Source().WatchForLeaf(w)
	if endPrevious != nil { // only now, so that no withdrawal is missed
		endPrevious()
	}
}

// AnnouncesLeafInterest reports whether EstablishLeaf has announced the interest.
func (c *Conn) AnnouncesLeafInterest() bool {
	c.leaf.mu.Lock()
	defer c.leaf.mu.Unlock()
	return c.leaf.unwatch != nil
}

// RefreshLeafInterest follows a change of the permissions. It drops the other side's interest that is not allowed any
// more, and announces this side's again. With an entry group, only the goroutine that reads may call it.
func (c *Conn) RefreshLeafInterest(isAllowed func(subject, queue string) bool) {
	x := &c.interest
	x.mu.Lock()
	for _, r := range x.remote {
		x.dropLocked(r, func(subject, queue string) bool { return !isAllowed(subject, queue) })
	}
	x.mu.Unlock()
	for _, a := range c.host.accounts.Range { // stream imports bring the messages of other accounts
		a.(*delivery.Account).Interest().Invalidate()
	}
	c.announceToLeaf()
}

// leafAnnouncer sends the interest that the role allows.
type leafAnnouncer struct{ announcer }

func (n *leafAnnouncer) InterestChanged(changes []interest.Entry) {
	n.send(changes, func(i *interest.Entry) bool { return n.conn.leaf.role.Announces(i.Subject, i.Queue) })
}

// AfterRoundTrip implements [delivery.LeafAnnouncer].
func (n *leafAnnouncer) AfterRoundTrip(done func()) { n.conn.pingThen(done) }

func (n *leafAnnouncer) Flush() (await func(context.Context)) { return n.conn.Flush() }

// RefreshImports applies the current stream imports of the account to the interest of a leaf node.
func (c *Conn) RefreshImports() {
	x := &c.interest
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.remote {
		for _, e := range r.entries {
			if e.sub != nil {
				e.sub.UpdateShadows()
			}
		}
	}
}

// Interest returns the subscriptions that stand for the interest of a leaf node, in no order.
func (c *Conn) Interest() (subs []*delivery.Subscription) {
	x := &c.interest
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range x.remote {
		for _, e := range r.entries {
			if e.sub != nil {
				subs = append(subs, e.sub)
			}
		}
	}
	return subs
}

// Released returns a channel that is closed once the connection is closed and its interest is withdrawn.
func (c *Conn) Released() <-chan struct{} { return c.released }

// Refuse sends an error to the peer and closes the connection, without logging.
func (c *Conn) Refuse(reason Reason, text string) { c.refuse(reason, text) }

func (l *leafState) close() {
	if l == nil {
		return
	}
	close(l.closed)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unwatch != nil {
		l.unwatch()
	}
}

func (l *leafState) endBatch() {
	if l != nil && l.inBatch {
		l.inBatch = false
		l.publisher.End()
	}
}

// parseLeaf is parse for an established leaf node connection, whose messages may wait for publish transforms.
func (in *input) parseLeaf(p []byte) (used int, status netio.Status) {
	c, op := in.conn, &in.op
	l := c.leaf
	maxPayload := c.limits.Load().MaxPayload
	used = in.skipDiscarded(p)
	for used < len(p) && status == netio.More && !c.Closed() {
		n, err := in.parser.Next(p[used:], op)
		isMessage := n > 0 && op.Kind == peerproto.OpMessage
		if !isMessage {
			status = l.publisher.Drain()
			if status != netio.More {
				break // the operation is parsed again after the wait
			}
		}
		if n == 0 {
			if errors.Is(err, peerproto.ErrPayload) && in.discardMessage(p[used:]) {
				used += in.skipDiscarded(p[used:])
				continue
			}
			if err != nil {
				in.reject(err, p[used:])
			}
			break
		}
		used += n
		if in.traced {
			c.traceReceived(op)
		}
		if !isMessage {
			l.publisher.Source().Sync()
			in.control(op)
			continue
		}
		if len(op.Payload) > maxPayload && !c.withinAllowance(op) {
			c.refuseMessage(fmt.Sprintf("%d bytes on %.256q", len(op.Payload), op.Subject))
			continue
		}
		if !l.inBatch {
			l.inBatch = true
			l.publisher.Source().Begin()
		}
		in.received.Messages++
		in.received.Bytes += int64(len(op.Payload))
		status = l.publisher.PublishFromLeaf(in.messageOf(op, ""), op.Queue)
	}
	if status == netio.More {
		status = l.publisher.Drain()
	}
	if c.Closed() {
		return used, netio.Closed
	}
	return used, status
}

// leafSender is a leaf node connection as a [delivery.Sender]. The protocol has no way to acknowledge or reject one
// message.
type leafSender Conn

func (s *leafSender) Name() string                       { return s.remote.Load().Name }
func (s *leafSender) RTT() time.Duration                 { return (*Conn)(s).RTT() }
func (s *leafSender) Describe(info *requestinfo.Info)    { s.leaf.role.Describe(info) }
func (s *leafSender) Identity() *transform.Identity      { return s.leaf.role.Identity() }
func (s *leafSender) MaxPayload() int64                  { return int64(s.limits.Load().MaxPayload) }
func (s *leafSender) IsClosed() bool                     { return (*Conn)(s).Closed() }
func (s *leafSender) Done() <-chan struct{}              { return s.leaf.closed }
func (s *leafSender) Errorf(format string, args ...any)  { (*Conn)(s).Errorf(format, args...) }
func (s *leafSender) UseResponse(subject []byte) bool    { return s.leaf.role.UseResponse(subject) }
func (s *leafSender) Received(*delivery.Message, []byte) {}
func (s *leafSender) Accepted()                          {}
func (s *leafSender) NoResponders(_, _ []byte)           {}
func (s *leafSender) DeniedReply([]byte) string          { return "" }

func (s *leafSender) DeniedSubject(subject []byte) string {
	s.leaf.role.Denied(subject)
	return ""
}

func (s *leafSender) Rejected(subject, _ []byte, r rejection.Rejection) {
	(*Conn)(s).Debugf("Publish on %q rejected by transform %s: %s", subject, r.By, Printable(r.Reason))
}
