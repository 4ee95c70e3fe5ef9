package delivery

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/peerproto"
)

// Interest and messages cross a gateway on different connections, so a request can overtake the interest in its reply
// subject. While that interest is new, the reply therefore gets a prefix that names the requester's cluster and
// server. The responder's server hides the prefix, and sends the response only to the requester's server, with the
// prefix. That server publishes it as if it had entered there.

const (
	// replyWindow is how long a subscription counts as new, and how long a prefix is remembered.
	replyWindow = 2 * time.Second
	// replySweep is the interval at which expired prefixes are removed.
	replySweep = 250 * time.Millisecond
	// maxReplyPaths bounds the remembered prefixes of an account. Further responses follow the interest.
	maxReplyPaths = 250_000

	// A prefix is "_GR_.<cluster>.<server>.".
	gatewayReply   = "_GR_."
	replyHashSize  = 6
	serverHashAt   = len(gatewayReply) + replyHashSize + 1
	replyPrefixLen = serverHashAt + replyHashSize + 1
)

// ReplyHash returns the hash of a cluster name or server ID in a reply prefix.
func ReplyHash(name string) string { return ShortHash(name)[:replyHashSize] }

// ReplyPrefix returns the prefix of the replies that lead to a server.
func ReplyPrefix(cluster, serverID string) []byte {
	return []byte(gatewayReply + ReplyHash(cluster) + "." + ReplyHash(serverID) + ".")
}

func hasReplyPrefix(name []byte) bool {
	return len(name) > replyPrefixLen && string(name[:len(gatewayReply)]) == gatewayReply
}

func clusterHash(prefix []byte) []byte { return prefix[len(gatewayReply):][:replyHashSize] }
func serverHash(prefix []byte) []byte  { return prefix[serverHashAt:][:replyHashSize] }

// replyPath is the way back to the server of a requester in another cluster.
type replyPath struct {
	prefix [replyPrefixLen]byte
	hub    *Target // the leaf node connection or entry server that the request came from, or nil
	expiry int64   // Unix nanoseconds
}

// replyPaths holds an account's paths by reply subject.
type replyPaths struct {
	active atomic.Bool // there are paths, and the timer is armed

	mu    sync.Mutex
	paths map[string]*replyPath
	timer clock.Timer
}

func (r *replyPaths) find(name []byte) (path replyPath, found bool) {
	if !r.active.Load() {
		return path, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.paths[string(name)]; p != nil {
		return *p, true
	}
	return path, false
}

// rememberReplyPath records the path for a reply subject.
func (d *Dispatcher) rememberReplyPath(a *Account, reply []byte, path replyPath) {
	r := &a.replies
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.paths[string(reply)]; old != nil && old.prefix == path.prefix && old.hub == path.hub {
		old.expiry = path.expiry
		return
	}
	if len(r.paths) >= maxReplyPaths {
		return
	}
	if !r.active.Swap(true) {
		r.paths = make(map[string]*replyPath)
		d.sweepReplyPathsLater(a)
	}
	r.paths[string(reply)] = new(path)
	a.interest.InvalidateSubject(subject.View(reply))
}

func (d *Dispatcher) sweepReplyPathsLater(a *Account) {
	r := &a.replies
	d.config.Clock.Arm(&r.timer, replySweep, func(now time.Time) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for name, path := range r.paths {
			if path.expiry <= now.UnixNano() {
				delete(r.paths, name)
				a.interest.InvalidateSubject(name)
			}
		}
		if len(r.paths) > 0 {
			d.sweepReplyPathsLater(a)
		} else {
			r.paths = nil
			r.active.Store(false)
		}
	})
}

// takeReplyPrefix removes any prefix from the reply of a peer's message, and remembers it. The prefixes of a leaf node
// that is not the hub are ignored, since they would let it divert the messages on any subject.
func (s *Source) takeReplyPrefix(m *Message) {
	if m.replyPrefix = nil; !hasReplyPrefix(m.Reply) {
		return
	}
	prefix := (*[replyPrefixLen]byte)(m.Reply)
	m.Reply = m.Reply[replyPrefixLen:]
	for s.leaf != nil && hasReplyPrefix(m.Reply) { // the next server would find an unchecked stored subject behind it
		m.Reply = m.Reply[replyPrefixLen:]
	}
	m.Reply, m.StoredSubject = peerproto.SplitAck(m.Reply)
	if m.Tail = nil; s.leaf != nil && !s.leaf.Spoke {
		return
	}
	path := replyPath{prefix: *prefix, expiry: s.link.BatchTime + int64(replyWindow)}
	if m.replyPrefix = prefix; s.leaf != nil {
		path.hub = s.peer
	} else if s.isEntryServer() {
		if s.hubWants(m.Reply) {
			return
		}
		path.hub = s.peer
	}
	s.dispatcher.rememberReplyPath(s.account, m.Reply, path)
}

// replyPrefix returns the prefix that the reply of m has on the way to a peer, or nil.
func (d *destination) replyPrefix(m *Message) []byte {
	switch p := d.sub.target.peer; {
	case len(m.Reply) == 0:
	case p.Gateway != nil:
		if d.sub.account.cluster.recent.matches(m.Reply) {
			return p.Gateway.ReplyPrefix
		}
	case m.replyPrefix != nil && (p.Leaf == nil || !p.Leaf.Spoke && *m.replyPrefix != entryPrefix):
		return m.replyPrefix[:]
	}
	return nil
}

// findReplyPath returns the only destination of a response on the entry's subject, or nil if it has no path.
func (e *matchEntry) findReplyPath(s *Source, a *Account) *destination {
	path, found := a.replies.find(e.subject)
	if !found || !e.reachesGateways(s) {
		return nil
	}
	return e.followReplyPath(s, a, path)
}

// followReplyPath is separate so that only a subject with a path pays for moving that to the heap.
func (e *matchEntry) followReplyPath(s *Source, a *Account, path replyPath) *destination {
	target := path.hub
	toLeaf := target != nil && target.leafLink() != nil
	if e.returned && !toLeaf {
		return nil
	}
	if g := s.dispatcher.gateways.Load(); target == nil && g != nil {
		target = g.Outbound(clusterHash(path.prefix[:]))
	} else if toLeaf && (target == s.peer && e.routed(s) || !target.peer.Leaf.Gate.MaySend(e.subject, "")) {
		return nil
	}
	if target == nil || target.closed.Load() || !target.peer.maySend(e.subject, "") {
		return nil
	}
	e.checked, e.hasPeers = true, true
	return e.directTo(s, target, a, append(path.prefix[:], e.subject...))
}

// directTo returns a destination for messages that a peer gets without having subscribed.
func (e *matchEntry) directTo(s *Source, target *Target, a *Account, name []byte) *destination {
	sub := &Subscription{target: target, account: a}
	return &destination{
		sub: sub, staged: s.output.stagedFor(target), prefix: e.appendPeerPrefix(nil, s, sub, name), command: e.command,
	}
}

// takesReplyPath reports whether m goes only to e.replyPath. A leaf node's message does if it came with a prefix;
// otherwise that server has already delivered it.
func (e *matchEntry) takesReplyPath(s *Source, m *Message) bool {
	return e.replyPath != nil && (!e.routed(s) || string(m.queues) == string(everyQueue))
}

// publishReturned handles a message from a route or gateway whose subject has a prefix. g is nil without gateways.
func (s *Source) publishReturned(g *Gateways, m *Message) {
	if g != nil && string(clusterHash(m.Subject)) != string(clusterHash(g.ReplyPrefix)) {
		return
	}
	name := m.Subject[replyPrefixLen:]
	if !s.peer.peer.mayReceive(name) {
		return
	}
	s.output.endRun()
	if s.returned == nil {
		s.returned = new(matchEntry)
	}
	e := s.returned
	if server := serverHash(m.Subject); s.kind == KindGateway && string(server) != string(serverHash(g.ReplyPrefix)) {
		if route := g.Route(server, s.account); route != nil {
			if route.peer.maySend(name, "") {
				s.stageForPeer(e.directTo(s, route, s.account, m.Subject), m)
			}
			return
		}
	}
	m.Subject, e.returned = name, true
	e.build(s, m.Subject)
	m.inferDelegated(e)
	if e.mayJoinBatch() {
		e = e.detached()
	}
	if s.mayTrace(m) {
		s.deliverRoutedTraced(e, m)
	} else {
		s.deliverStored(e, m)
	}
}
