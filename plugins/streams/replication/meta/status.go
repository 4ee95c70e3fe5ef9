package meta

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

const (
	statusMethod = "meta.status"
	// statusInterval is how often usage is collected. A changed status is sent at once.
	statusInterval = time.Second
)

// status is what a server tells each other one, outside the log.
type status struct {
	ClusterID ID         `json:"cluster_id,omitzero"`
	Info      ServerInfo `json:"info"`
	// Promised, the ID in the proposal, is set only without a cluster ID. Topology is set only without metadata.
	Promised ID        `json:"promised,omitzero"`
	Topology *Topology `json:"topology,omitempty"`
	// Offering is set while a founder has streams that it has not offered for adoption yet.
	Offering bool `json:"offering,omitempty"`
	// Arriving is like Offering, and is also set by a server that joins an existing cluster.
	Arriving bool `json:"arriving,omitempty"`
	// Disconnected lists the accounts whose leaf node remotes the server cannot reach; see [Cluster.Disconnected].
	Disconnected []string `json:"disconnected,omitempty"`

	// Release is the sender's version; see release.go.
	Release string `json:"release,omitempty"`
	// Until 0.14. StreamUsage is always set, since release 0.12 sends its usage only to such servers.
	StreamUsage bool `json:"stream_usage,omitempty"`

	// Key is described in keys.go.
	Key string `json:"key,omitempty"`
	// Start identifies the server's process until that has joined the cluster, and is 0 afterwards.
	Start uint64 `json:"start,omitempty"`

	// Greeting asks the receiver for its status.
	Greeting bool `json:"greeting,omitempty"`
	// Barred is the receiver's incarnation, if that was removed from the cluster.
	Barred uint64 `json:"barred,omitempty"`
	// BarredAt is the revision of that removal.
	BarredAt uint64 `json:"barred_at,omitempty"`
}

// peer is another server, or this one. It is guarded by Cluster.mu.
type peer struct {
	status
	known    bool      // the status has arrived on the current link
	member   bool      // it is known, and has this server's cluster ID or is about to
	lastSeen time.Time // when it stopped being a member
	warned   ID        // the foreign cluster ID that was logged
	keys     []string  // those that it has had as a member, the latest last

	sentStatus   []byte
	hasFullUsage bool       // it has had a full report on the current link, and all changes since
	local        LocalBytes // as it has last reported them
}

// forgetSent has everything sent to the peer again.
func (p *peer) forgetSent() {
	p.sentStatus = nil
	p.hasFullUsage = false
}

func (c *Cluster) peerLocked(name string) *peer {
	if c.peers[name] == nil {
		c.peers[name] = new(peer)
	}
	return c.peers[name]
}

func (c *Cluster) linkChanged(server string, _ bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peerLocked(server)
	p.known = false
	p.forgetSent()
	c.classifyPeersLocked()
}

func (c *Cluster) receiveStatus(from string, body []byte) {
	var s status
	if err := json.Unmarshal(body, &s); err != nil || s.Info.Name != from || from == c.name {
		c.log.Warn("Ignoring a malformed status", "server", from)
		return
	}
	if !c.admit(&s) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peerLocked(from)
	p.status = s
	p.known = true
	if s.Greeting {
		p.forgetSent()
	}
	c.classifyPeersLocked()
}

// classifyPeersLocked follows a change of a status, a link or this server's identity.
func (c *Cluster) classifyPeersLocked() {
	id, self := c.identity.Cluster, c.peers[c.name]
	self.ClusterID = id
	self.Promised = c.identity.Promise.Cluster
	self.Info.Observer = c.identity.Observer
	self.Offering = c.offering && (id == ID{} || len(c.identity.Founders) > 0)
	self.Arriving = c.offering
	for name, p := range c.peers {
		member := p.known && id != ID{} && (p.ClusterID == id || p.Promised == id)
		if member {
			p.lastSeen = time.Time{}
			p.rememberKey()
		} else if p.member {
			p.lastSeen = time.Now()
		}
		c.setMemberLocked(p, member)
		foreign := p.ClusterID
		if p.known && id != (ID{}) && foreign != (ID{}) && foreign != id && foreign != p.warned {
			p.warned = foreign
			c.log.Error("A server belongs to another JetStream cluster; only core messages are exchanged with it",
				"server", name, "its_cluster_id", foreign, "cluster_id", id,
				"remedy", "`trellis doctor` says which cluster has the data, and joins them")
		}
	}
	signal(c.wake)
}

func (c *Cluster) setMemberLocked(p *peer, member bool) {
	if p.member == member {
		return
	}
	p.member = member
	c.usage.isStale = true
}

// view is what observers are told of.
type view struct {
	leader           string
	current, removed bool
	servers          []Server
	stores           map[string]Ownership
	deployments      map[string]*Deployment
}

// publishStatus tells the group, the other servers and the observers of changes, until the cluster is closed. It never
// waits for another server.
func (c *Cluster) publishStatus() {
	ticker := time.NewTicker(statusInterval)
	defer ticker.Stop()
	var last view
	var wanted, observers []string
	var told *consensus.Group
	for {
		next := c.refresh()
		names := make([]string, len(next.servers))
		for i := range next.servers {
			names[i] = next.servers[i].Name
		}
		observing := observerNames(next.servers)
		changed := !slices.Equal(names, wanted) || !slices.Equal(observing, observers)
		if group := c.group.Load(); group != nil && len(names) > 0 && (changed || group != told) {
			told = group
			wanted = names
			observers = observing
			group.SetMembership(names, observers)
			group.SetHolders(names)
		}
		if !reflect.DeepEqual(last, next) {
			c.announce(&last, &next)
			last = next
		}
		signal(c.work)
		c.exchangeUsage(false)
		select {
		case <-c.wake:
		case <-ticker.C:
			c.exchangeUsage(true)
		case <-c.ctx.Done():
			return
		}
	}
}

// refresh derives this server's standing, and sends its status to the servers that lack it.
func (c *Cluster) refresh() view {
	var group consensus.Status
	if g := c.group.Load(); g != nil {
		group = g.Status()
	}
	linked := c.network.Peers()
	var disconnected []string
	if c.disconnected != nil {
		disconnected = c.disconnected()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	self := c.peers[c.name]
	self.Disconnected = disconnected
	record := c.state.servers[c.name]
	c.removed = c.removed || record.bars(&self.status)
	for _, name := range linked {
		p, s := c.peerLocked(name), self.status
		c.removed = c.removed || c.barredByLocked(p, group.Leader != "")
		s.Greeting = !p.known
		if other := c.state.servers[name]; p.member && other.bars(&p.status) {
			s.Barred = p.Info.Incarnation
			s.BarredAt = other.Removal.Revision
		}
		body, _ := json.Marshal(s) // it holds nothing that fails to encode
		if !bytes.Equal(body, p.sentStatus) && c.network.Notify(name, statusMethod, body) {
			p.sentStatus = body
		}
	}
	switch {
	case c.leading:
	case c.removed || group.Leader == c.name:
		c.leader = ""
	default:
		c.leader = group.Leader
	}
	c.current = c.leader != "" && group.Current && c.state.records(self.Info)
	return view{
		c.leader, c.current, c.removed, c.serversLocked(), maps.Clone(c.state.stores), maps.Clone(c.state.deployments),
	}
}

func (c *Cluster) announce(last, next *view) {
	switch {
	case next.leader == last.leader:
	case next.leader == c.name:
		c.log.Info("Self is new JetStream cluster metadata leader")
	case next.leader == "":
		c.log.Info("JetStream cluster no metadata leader")
	default:
		c.log.Info("JetStream cluster new metadata leader", "server", next.leader)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if next.current && !last.current {
		for _, a := range c.state.streams {
			if a.Role(c.name) == Obsolete {
				c.publishLocked(a)
			}
		}
	}
	c.notifyObserversLocked()
	c.changedLocked()
}
