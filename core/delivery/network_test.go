package delivery_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// network is servers whose links carry interest and frames only during settle.
type network struct {
	t       *testing.T
	servers []*server
}

// cluster adds servers with a route between each two.
func (n *network) cluster(name string, size int, accounts ...account.Definition) (servers []*server) {
	for i := range size {
		s := newServer(n.t, name+string(rune('1'+i)), accounts...)
		s.SetClusterName(name)
		for _, other := range servers {
			route(s, other)
		}
		servers = append(servers, s)
	}
	n.servers = append(n.servers, servers...)
	return servers
}

// server adds a server without a cluster.
func (n *network) server(name string, accounts ...account.Definition) *server {
	s := newServer(n.t, name, accounts...)
	n.servers = append(n.servers, s)
	return s
}

// topologies each return two servers, with the same accounts, that are joined in some way.
var topologies = map[string]func(*network, ...account.Definition) (from, to *server){
	"one server": func(n *network, accounts ...account.Definition) (from, to *server) {
		s := n.server("s", accounts...)
		return s, s
	},
	"route": func(n *network, accounts ...account.Definition) (from, to *server) {
		servers := n.cluster("east", 2, accounts...)
		return servers[0], servers[1]
	},
	"gateway and route": func(n *network, accounts ...account.Definition) (from, to *server) {
		east, west := n.cluster("east", 2, accounts...), n.cluster("west", 2, accounts...)
		gateways(east, west)
		return east[1], west[0]
	},
	"hub to leaf node": func(n *network, accounts ...account.Definition) (from, to *server) {
		hub, spoke := n.server("hub", accounts...), n.server("spoke", accounts...)
		leafNode(spoke, hub, nil)
		return hub, spoke
	},
	"leaf node to hub and route": func(n *network, accounts ...account.Definition) (from, to *server) {
		hub, spoke := n.cluster("hub", 2, accounts...), n.server("spoke", accounts...)
		leafNode(spoke, hub[0], nil)
		return spoke, hub[1]
	},
}

// topology is an element of topologies.
type topology = func(*network, ...account.Definition) (from, to *server)

// without returns the topologies whose names lack a word.
func without(word string) map[string]topology {
	rest := maps.Clone(topologies)
	maps.DeleteFunc(rest, func(name string, _ topology) bool { return strings.Contains(name, word) })
	return rest
}

// settle passes interest and frames on until none are left. Interest overtakes frames.
func (n *network) settle() {
	for rounds := 0; n.step((*link).applyInterest) || n.step((*link).readFrames); rounds++ {
		if rounds > 100 {
			n.t.Fatal("the servers keep sending to each other")
		}
	}
}

func (n *network) step(do func(*link) bool) (progress bool) {
	synctest.Wait()
	for _, s := range n.servers {
		for _, l := range s.links {
			progress = do(l) || progress
		}
	}
	return progress
}

// link is one end of a connection between two servers.
type link struct {
	connection
	remote   *link
	peer     *delivery.Peer
	gate     leafGate
	interest []announcement // of the other end, not yet applied
	subs     map[announcement]*delivery.Subscription
	sources  map[string]*delivery.Source // of a route or gateway, by account
	requests lines                       // that this end has made of a leaf node or hub
	frames   []string                    // the control lines that this end has read
}

type announcement struct {
	account string
	interest.Entry
}

func (s *server) newLink(kind delivery.Kind, to *server, p *delivery.Peer) *link {
	l := &link{
		peer: p, subs: make(map[announcement]*delivery.Subscription), sources: make(map[string]*delivery.Source),
	}
	l.server = s
	l.name = s.name + "-" + to.name
	l.target.Init(s.Dispatcher, delivery.TargetConfig{
		Kind: kind, Transport: l, Owner: l, Limits: &outbox.Limits{MaxPending: 64 << 20},
	})
	l.target.SetHeaders(true)
	p.ID = to.name
	p.Name = to.name
	p.IsSystem = s.IsSystemName
	p.Dropped = func(messages int64) { l.faults.addf("dropped %d", messages) }
	p.SetLimits(peerproto.Limits{Payload: maxPayload, Message: 2 * maxPayload, Line: 4096})
	l.target.SetPeer(p)
	s.links = append(s.links, l)
	return l
}

// currentPeer describes a server that has all extensions of the protocol.
func currentPeer(dialect peerproto.Dialect) *delivery.Peer {
	return &delivery.Peer{
		Dialect: dialect, ImpliedAccount: dialect == peerproto.Leaf, MessageOrigin: dialect == peerproto.Route,
		Audiences: dialect != peerproto.Leaf, Tracing: true, GroupsOnly: true, MarkedGets: true, Splits: true,
		Delegated: true,
	}
}

func join(a, b *link) {
	a.remote = b
	b.remote = a
}

// linkTo returns the first link of the server that leads to another.
func (s *server) linkTo(other *server) *link {
	return s.links[slices.IndexFunc(s.links, func(l *link) bool { return l.remote.server == other })]
}

// announcer passes the interest of one account to the other end of a link.
type announcer struct {
	link    *link
	account string
}

func (a *announcer) InterestChanged(changes []interest.Entry) {
	for _, change := range changes {
		a.link.remote.interest = append(a.link.remote.interest, announcement{a.account, change})
	}
}

func (*announcer) AfterRoundTrip(done func())           { done() }
func (*announcer) Flush() (await func(context.Context)) { return func(context.Context) {} }

func (s *server) eachAccount(do func(*delivery.Account)) {
	for _, a := range s.accounts.Accounts() {
		do(s.account(a.Name()))
	}
}

func route(a, b *server) {
	here := a.newLink(delivery.KindRouter, b, currentPeer(peerproto.Route))
	join(here, b.newLink(delivery.KindRouter, a, currentPeer(peerproto.Route)))
	for _, l := range []*link{here, here.remote} {
		l.server.eachAccount(func(a *delivery.Account) {
			a.LocalInterest().Watch(&announcer{link: l, account: a.Name()}, interest.AllOrigins)
		})
	}
}

// gateways gives each server an outbound connection to one server of each other cluster. Earlier clusters are nearer.
func gateways(clusters ...[]*server) {
	for _, s := range slices.Concat(clusters...) {
		s.eachAccount(s.TrackForGateways)
		s.SetGateways(&delivery.Gateways{
			ReplyPrefix: replypath.Prefix(s.ClusterName(), s.name),
			Outbound: func(hash []byte) *delivery.Target {
				return s.findLink(func(p *delivery.Peer) bool {
					return p.Gateway != nil && replypath.Hash(p.Gateway.Cluster) == string(hash)
				})
			},
			Route: func(hash []byte, _ *delivery.Account) *delivery.Target {
				return s.findLink(func(p *delivery.Peer) bool {
					return p.Dialect == peerproto.Route && replypath.Hash(p.ID) == string(hash)
				})
			},
		})
	}
	for i, s := range slices.Concat(clusters...) {
		for distance, cluster := range clusters {
			if !slices.Contains(cluster, s) {
				gateway(s, cluster[i%len(cluster)], distance)
			}
		}
	}
}

func (s *server) findLink(test func(*delivery.Peer) bool) *delivery.Target {
	for _, l := range s.links {
		if test(l.peer) {
			return &l.target
		}
	}
	return nil
}

func gateway(from, to *server, distance int) {
	p := currentPeer(peerproto.Gateway)
	p.Gateway = &delivery.GatewayLink{
		Cluster: to.ClusterName(), ReplyPrefix: replypath.Prefix(from.ClusterName(), from.name),
	}
	p.Gateway.Distance.Store(int32(distance))
	inbound := to.newLink(delivery.KindGateway, from, currentPeer(peerproto.Gateway))
	join(from.newLink(delivery.KindGateway, to, p), inbound)
	to.eachAccount(func(a *delivery.Account) { a.WatchForGateway(&announcer{link: inbound, account: a.Name()}) })
}

// leafNode connects the accounts A of two servers, and returns the hub's end. user has the permissions that the hub
// gives to the leaf node.
func leafNode(spoke, hub *server, user *auth.Permissions) *link {
	atHub := hub.newLeafLink(spoke, &delivery.LeafLink{})
	atHub.gate.permissions = must(account.Compile(user))
	toHub := &delivery.LeafLink{Spoke: true}
	if spoke.findLink(func(p *delivery.Peer) bool { return p.Dialect == peerproto.Route }) != nil {
		toHub.EntryGroup = leafshare.EntryGroup(spoke.ClusterName(), "A", "A")
	}
	join(atHub, spoke.newLeafLink(hub, toHub))
	for _, l := range []*link{atHub, atHub.remote} {
		l.publisher.Source().WatchForLeaf(&announcer{link: l, account: "A"})
	}
	return atHub
}

func (s *server) newLeafLink(to *server, leaf *delivery.LeafLink) *link {
	p := currentPeer(peerproto.Leaf)
	p.Leaf = leaf
	l := s.newLink(delivery.KindLeaf, to, p)
	leaf.Account = s.account("A")
	leaf.Cluster = to.ClusterName()
	leaf.Gate = &l.gate
	leaf.Pauser = l
	if leaf.Spoke {
		leaf.Hub = l
	}
	l.publisher.Init(s.Dispatcher,
		delivery.SourceConfig{Kind: delivery.KindLeaf, Own: &l.target, Peer: &l.target, Type: auth.Leafnode}, l)
	l.publisher.Source().Bind(leaf.Account, nil)
	return l
}

func (l *link) Pause(subject string, resume bool) { l.requests.addf("pause %s %v", subject, !resume) }
func (l *link) Release(id string)                 { l.requests.addf("release %s", id) }

func (l *link) Hold(id string, subjects []string) (await func(context.Context) error) {
	l.requests.addf("hold %s %s", id, subjects)
	return func(context.Context) error { return nil }
}

// leafGate applies the permissions of a leaf node's user.
type leafGate struct {
	permissions               *account.Permissions
	localDomain, remoteDomain string
}

func (g *leafGate) MaySend(name []byte, queue string) bool {
	return !g.permissions.DeliveryDenied(name, queue)
}

func (g *leafGate) HiddenSubjects() []string            { return g.permissions.HiddenSubjects() }
func (g *leafGate) HasDenyList() bool                   { return g.permissions.NeedsDeliveryFilter(">", "") }
func (g *leafGate) Denies(name []byte) bool             { return !g.MaySend(name, "") }
func (g *leafGate) MayReceive(name []byte) bool         { return g.permissions.CanPublish(name) }
func (g *leafGate) MayReceiveAll(pattern string) bool   { return g.permissions.CanPublishAll(pattern) }
func (g *leafGate) UserRights() rights.Set              { return rights.Of(g.permissions.PublishLists()) }
func (*leafGate) Holder() *account.Permissions          { return nil }
func (*leafGate) LetsIn([]byte) bool                    { return true }
func (g *leafGate) MayPublishEverything() bool          { return true }
func (g *leafGate) MayJoin([]byte, string) bool         { return true }
func (g *leafGate) MayPresent(name []byte) bool         { return g.MayReceive(name) }
func (g *leafGate) MaySendOriginal(name []byte) bool    { return g.MaySend(name, "") }
func (g *leafGate) MayReceiveOriginal(name []byte) bool { return g.MayReceive(name) }
func (*leafGate) TracksReplies() bool                   { return false }
func (*leafGate) Sending([]byte)                        {}
func (*leafGate) SendingTrace([]byte)                   {}
func (*leafGate) SendsCopies() bool                     { return true }
func (*leafGate) ReceivesCopy([]byte) bool              { return true }

func (g *leafGate) Domains() (local, remote string, separate bool) {
	return g.localDomain, g.remoteDomain, g.localDomain != g.remoteDomain
}

func (l *link) applyInterest() bool {
	changes := l.interest
	l.interest = nil
	for _, change := range changes {
		key := announcement{change.account, interest.Entry{
			Subject: change.Subject, Queue: change.Queue, Origin: change.Origin,
		}}
		switch sub := l.subs[key]; {
		case change.StreamMark && sub == nil:
		case change.StreamMark:
			sub.SetStreamMark(change.Count > 0)
		case sub == nil:
			l.subs[key] = l.subscribe(change)
		case change.Count > 0:
			sub.SetPeerWeight(change.Count)
		default:
			sub.Remove()
			delete(l.subs, key)
		}
	}
	return len(changes) > 0
}

func (l *link) subscribe(a announcement) *delivery.Subscription {
	config := delivery.SubscriptionConfig{
		Subject: a.Subject, Queue: a.Queue, Origin: l.target.ID(), PeerWeight: a.Count, Leaf: a.Origin != "",
	}
	if l.peer.Leaf != nil {
		config.Cluster = l.peer.Leaf.Cluster
	} else if a.Origin != peerproto.NoOrigin {
		config.Cluster = a.Origin
	}
	sub := delivery.NewSubscription(&l.target, l.server.account(a.account), config)
	err := sub.Insert()
	if err != nil || a.Count == 0 {
		l.server.t.Fatalf("%s cannot apply %+v: %v", l.name, a, err)
	}
	return sub
}

// readFrames publishes what the other end has written, as one read.
func (l *link) readFrames() bool {
	buffer := l.remote.takeBytes()
	if len(buffer) == 0 {
		return false
	}
	limits := l.remote.peer.Limits()
	parser := peerproto.Parser{
		Dialect: l.peer.Dialect, ImpliedAccount: l.peer.ImpliedAccount,
		MaxControlLine: limits.Line, MaxPayload: limits.Message,
	}
	var active []*delivery.Source
	for rest := buffer; len(rest) > 0; {
		var op peerproto.Op
		n, err := parser.Next(rest, &op)
		if n == 0 {
			l.server.t.Fatalf("%s cannot parse %.200q: %v", l.name, rest, err)
		}
		rest = rest[n:]
		l.frames = append(l.frames, string(op.Line))
		source := l.sourceFor(string(op.Account))
		if !slices.Contains(active, source) {
			active = append(active, source)
			source.Begin()
		}
		l.publish(source, &op)
	}
	if l.peer.Leaf != nil {
		l.endBatch()
	} else {
		for _, source := range active {
			source.End()
		}
	}
	clear(buffer)
	return true
}

func (l *link) sourceFor(accountName string) *delivery.Source {
	if l.peer.Leaf != nil {
		return l.publisher.Source()
	}
	if l.sources[accountName] == nil {
		source := new(delivery.Source)
		source.Init(l.server.Dispatcher, delivery.SourceConfig{
			Kind: l.target.Kind(), Origin: l.target.ID(), Type: auth.Standard, Peer: &l.target,
		})
		source.Bind(l.server.account(accountName), nil)
		l.sources[accountName] = source
	}
	return l.sources[accountName]
}

func (l *link) publish(source *delivery.Source, op *peerproto.Op) {
	m := &delivery.Message{
		Account: string(op.Account), Subject: op.Subject, HeaderSize: op.HeaderSize, Payload: op.Payload, Tail: op.Tail,
	}
	m.Reply, m.StoredSubject = peerproto.SplitAck(op.Reply)
	if m.StoredSubject != nil {
		m.Tail = nil
	}
	if l.peer.Leaf != nil {
		l.await(l.publisher.PublishFromLeaf(m, op.Queue))
		return
	}
	source.SetOrigin(op.Origin)
	source.PublishRouted(m, op.Queue)
}

// takeFrames returns the control lines that this end has read since the last call.
func (l *link) takeFrames() []string {
	frames := l.frames
	l.frames = nil
	return frames
}
