package jetstream

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// This file builds the cluster blocks of infos, and the advisories about leaders.

// clusterName returns the name of this server's cluster. A single leaf node that extends a domain uses its own name.
func (c *cluster) clusterName() string { return cmp.Or(c.js.Broker.Sessions().ClusterName(), c.name) }

// groupName returns the name under which the API shows the group of a stream, or of one of its consumers.
func groupName(a *meta.Assignment, consumer string) string {
	return formatGroupName(a, consumer, a.Replicas)
}

func formatGroupName(a *meta.Assignment, consumer string, replicas int) string {
	kind, storage := "S", "F"
	if consumer != "" {
		kind = "C"
	}
	if a.Memory {
		storage = "M"
	}
	return kind + "-R" + strconv.Itoa(replicas) + storage + "-" + wire.HashName(a.ID.String()+consumer)
}

// describePeer describes a member of a group.
func (c *cluster) describePeer(m consensus.MemberStatus) report.Peer {
	p := report.Peer{Name: m.Server, ID: peerID(m.Server), Current: m.Current, Offline: !m.Online, Lag: m.Lag}
	if !m.LastContact.IsZero() {
		p.Active = max(c.js.Clock.Now().Sub(m.LastContact), 0)
	}
	return p
}

// peers describes the servers of a stream, sorted by name. One that has been removed is shown only while it leads, and
// one that the stream moves away from until the move is complete.
func (l *localCopy) peers(a *meta.Assignment, status *consensus.Status) []report.Peer {
	servers := slices.Clone(a.Members)
	for _, server := range a.Leaving {
		if server == status.Leader || a.Change != nil && a.Change.Move && !a.Placement.Equal(a.Change.Placement) {
			servers = append(servers, server)
		}
	}
	slices.Sort(servers)
	peers := make([]report.Peer, len(servers))
	for i, server := range servers {
		member := consensus.MemberStatus{Server: server, Online: l.cluster.online(server)}
		for _, m := range status.Members {
			if m.Server == server && !member.Current { // two incarnations of a server may both be members for a while
				member = m
			}
		}
		peers[i] = l.cluster.describePeer(member)
		peers[i].Current = member.Current && member.Voter && status.Leader != ""
		peers[i].Pending = !member.Voter || !slices.Contains(a.Members, server)
	}
	return peers
}

// clusterInfo returns the stream's cluster block.
func (l *localCopy) clusterInfo() *api.ClusterInfo {
	c, a := l.cluster, l.Assignment()
	info := &api.ClusterInfo{Name: c.clusterName(), Leader: c.name}
	if !a.Replicated() && a.StoreMove == nil {
		return info
	}
	status := consensus.Status{Leader: c.name}
	if r := l.Replica(); r != nil {
		status = r.Group().Status()
	}
	info.Leader = status.Leader
	info.Group = &report.Group{
		RaftGroup: groupName(a, ""), SystemAccount: true, TrafficAccount: c.js.Broker.SystemAccount(),
		Replicas: slices.DeleteFunc(l.peers(a, &status), func(p report.Peer) bool { return p.Name == status.Leader }),
	}
	if status.Leading {
		info.LeaderSince = status.LeaderSince.UTC()
	}
	if a.Change != nil || a.StoreMove != nil {
		info.Desired = l.desired(a, info, &status)
	}
	return info
}

// desired describes the change of members or of the store in progress.
func (l *localCopy) desired(a *meta.Assignment, info *api.ClusterInfo, status *consensus.Status) *report.Desired {
	d := &report.Desired{Cluster: a.Cluster}
	if a.Change != nil {
		d.Created = a.Change.Started.UTC()
	} else {
		d.Created = a.StoreMove.Started.UTC()
	}
	for _, server := range slices.Sorted(slices.Values(a.Members)) {
		d.Replicas = append(d.Replicas, report.DesiredPeer{
			Name: server, ID: peerID(server), Offline: !l.cluster.online(server),
		})
	}
	joining := func(p report.Peer) bool { return p.Pending && slices.Contains(a.Members, p.Name) }
	switch {
	case info.Leader == "":
		d.Status = report.Progress{Description: "waiting for a leader", Type: "quorum"}
	case a.Change == nil:
		d.Status = describeStoreMove(a, info)
	case slices.ContainsFunc(info.Replicas, joining):
		d.Status = report.Progress{Description: "waiting for peer to catch up before adding it", Type: "catchup"}
	case status.Leading && errors.Is(status.Unverified, consensus.ErrScrubbing):
		d.Status = report.Progress{Description: "verifying the remaining copy before deleting others", Type: "catchup"}
	case status.Leading && status.Unverified != nil:
		description := "keeping the old replicas: " + info.Leader + " cannot read all of its copy; see its log"
		d.Status = report.Progress{Description: description, Type: "blocked"}
	default:
		d.Status = report.Progress{Description: "completing the change of members", Type: "membership"}
	}
	return d
}

// consumerBlock derives a consumer's cluster block from its stream's.
func (l *localCopy) consumerBlock(stream *api.ClusterInfo, info *api.ConsumerInfo) *api.ClusterInfo {
	block := &api.ClusterInfo{Name: stream.Name, Leader: stream.Leader}
	if stream.Group != nil && info.Config.Replicas != 1 && !info.Config.Direct {
		group := *stream.Group
		group.RaftGroup = groupName(l.Assignment(), info.Name)
		block.Group = &group
	}
	return block
}

// addClusterBlocks completes the infos of the stream's consumers. It does nothing on a single server.
func (s *stream) addClusterBlocks(infos ...*api.ConsumerInfo) {
	if s == nil || s.local == nil {
		return
	}
	block := s.local.clusterInfo()
	for _, info := range infos {
		info.Cluster = s.local.consumerBlock(block, info)
	}
}

// followerConsumers describes the consumers of a replica from their replicated state.
func (l *localCopy) followerConsumers() (infos []*api.ConsumerInfo) {
	e := l.Stream()
	if e == nil {
		return nil
	}
	for _, c := range e.Consumers() {
		if info := consumer.Describe(l.env.Name, c, l.env.Time.Wall().UnixNano()); info != nil {
			infos = append(infos, info)
		}
	}
	return infos
}

// followerInfo describes a copy that this server does not serve, or returns nil if it has no data.
func (l *localCopy) followerInfo() *api.StreamInfo {
	a, e := l.Assignment(), l.Stream()
	config, err := l.cluster.configOf(a)
	if e == nil || err != nil || a.Deleted {
		return nil
	}
	info := &api.StreamInfo{
		Config: *config, Created: a.Created.UTC(), Cluster: l.clusterInfo(), Now: l.env.Clock.Now().UTC(),
		State: storedState(l.cluster.js.ctx, l.env, e),
	}
	info.State.Consumers = visibleConsumers(e)
	return info
}

// leaderAdvisory announces a leader, or the loss of a quorum.
type leaderAdvisory struct {
	api.Advisory
	Account  string        `json:"account,omitempty"` // only in the system account
	Stream   string        `json:"stream,omitempty"`
	Consumer string        `json:"consumer,omitempty"`
	Leader   string        `json:"leader,omitempty"`
	Replicas []report.Peer `json:"replicas"`
	Cluster  string        `json:"cluster,omitempty"`
}

// adviseGroup publishes an advisory for the stream and each of its replicated consumers, in their account and in the
// system account.
func (l *localCopy) adviseGroup(event string, status *consensus.Status) {
	a := l.Assignment()
	if a.Replicas == 1 {
		return
	}
	peers := l.peers(a, status)
	advise := func(kind, names, consumer string) {
		subject := wire.AdvisoryPrefix + kind + "." + event + "." + names
		for account, shown := range map[string]string{a.Account: "", l.env.Broker.SystemAccount(): a.Account} {
			l.env.PublishEvent(account, subject, func() any {
				return &leaderAdvisory{
					Advisory: l.env.NewAdvisory(strings.ToLower(kind + "_" + event)), Account: shown,
					Stream: a.Name, Consumer: consumer, Leader: status.Leader, Replicas: peers,
				}
			})
		}
	}
	advise("STREAM", a.Name, "")
	for _, info := range l.followerConsumers() {
		if info.Config.Replicas != 1 {
			advise("CONSUMER", a.Name+"."+info.Name, info.Name)
		}
	}
}

// noteStatus publishes the advisories that follow from a change of the group's status.
func (l *localCopy) noteStatus(status *consensus.Status) {
	if status.Leading && l.leader() != nil && status.LeaderEpoch != l.advisedEpoch {
		l.advisedEpoch = status.LeaderEpoch
		l.adviseGroup("LEADER_ELECTED", status)
	}
	var voters []string
	for _, m := range status.Members {
		if m.Voter {
			voters = append(voters, m.Server)
		}
	}
	switch online := l.cluster.onlineOf(voters); {
	case status.Leader != "":
		l.hadLeader = true
	case l.hadLeader && len(online) <= len(voters)/2:
		l.hadLeader = false
		if len(online) > 0 && online[0] == l.cluster.name { // one of the survivors speaks for all
			l.env.Log.Warn("A stream has lost its quorum", "online", len(online), "replicas", len(voters))
			l.adviseGroup("QUORUM_LOST", status)
		}
	}
}

func (c *cluster) adviseMetaLeader() {
	c.js.env.PublishEvent(c.js.Broker.SystemAccount(), wire.AdvisoryPrefix+"DOMAIN.LEADER_ELECTED", func() any {
		return &leaderAdvisory{
			Advisory: c.js.env.NewAdvisory("domain_leader_elected"), Leader: peerID(c.name), Cluster: c.clusterName(),
			Replicas: c.metaPeers(""),
		}
	})
}

// metaPeers describes the members of the meta group except one.
func (c *cluster) metaPeers(except string) (peers []report.Peer) {
	status, observers := c.Meta.Status(), c.Meta.Observers()
	for _, m := range status.Members {
		if m.Server != except {
			peer := c.describePeer(m)
			peer.Pending = !m.Voter && !slices.Contains(observers, m.Server)
			peers = append(peers, peer)
		}
	}
	slices.SortFunc(peers, func(a, b report.Peer) int { return cmp.Compare(a.Name, b.Name) })
	return peers
}
