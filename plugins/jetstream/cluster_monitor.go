package jetstream

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// metaGroupName is the name of the meta group in /raftz.
const metaGroupName = "_meta_"

// MetaReport describes the meta group and this server's part in the cluster. It returns nil on a single server.
func (js *JetStream) MetaReport() *report.Meta {
	c := js.cluster
	if c == nil {
		return nil
	}
	r := c.describeMeta()
	for _, l := range c.localCopies("") {
		if s := l.leader(); s != nil {
			r.LedStreams++
			r.LedConsumers += s.consumers.Count()
		}
	}
	return r
}

// describeMeta leaves out what this server leads.
func (c *cluster) describeMeta() *report.Meta {
	js, status := c.js, c.Meta.Status()
	writes, reads := js.queueStats()
	r := &report.Meta{
		Cluster: c.clusterName(), Leader: c.Meta.Leader(), IsLeader: c.Meta.IsLeader(),
		Groups:          1 + int(c.groups.Load()),
		Size:            voters(&status),
		PendingRequests: writes.Waiting,
		PendingInfos:    reads.Waiting,
	}
	r.Pending = r.PendingRequests + r.PendingInfos
	r.Quorum = r.Size/2 + 1
	r.Snapshot.Bytes = status.LogBytes
	if status.FirstIndex > 0 && status.LastIndex >= status.FirstIndex {
		r.Snapshot.Entries = status.LastIndex - status.FirstIndex + 1
	}
	r.Replicas = c.metaPeers(c.name)
	if r.Leader != "" {
		r.LeaderID = peerID(r.Leader)
	}
	return r
}

func voters(status *consensus.Status) (n int) {
	for _, m := range status.Members {
		if m.Voter {
			n++
		}
	}
	return n
}

// RaftGroups describes this server's groups in an account, or only the named one. The meta group belongs to the system
// account, which is the default. It returns nil on a single server.
func (js *JetStream) RaftGroups(account, group string) report.RaftGroups {
	c := js.cluster
	if c == nil {
		return nil
	}
	account = cmp.Or(account, js.Broker.SystemAccount())
	groups := make(map[string]report.Raft)
	add := func(name string, status consensus.Status) {
		if group == "" || group == name {
			r := c.describeRaft(&status)
			r.Observer = name == metaGroupName && c.Meta.Observer()
			groups[name] = r
		}
	}
	if account == js.Broker.SystemAccount() {
		add(metaGroupName, c.Meta.Status())
	}
	for _, l := range c.localCopies(account) {
		if r := l.Replica(); r != nil {
			add(groupName(l.Assignment(), ""), r.Group().Status())
		}
	}
	if len(groups) == 0 {
		return report.RaftGroups{}
	}
	return report.RaftGroups{account: groups}
}

func (c *cluster) describeRaft(status *consensus.Status) report.Raft {
	r := report.Raft{
		ID: peerID(c.name), State: status.State, Size: voters(status), Quorum: voters(status)/2 + 1,
		Committed: status.Commit, Applied: status.Applied, CatchingUp: status.CatchingUp, Term: status.Term,
		SystemAccount: true, TrafficAccount: c.js.Broker.SystemAccount(), Peers: make(map[string]report.RaftPeer),
	}
	if status.Leader != "" {
		r.Leader = peerID(status.Leader)
	}
	for _, m := range status.Members {
		if m.Server == c.name {
			continue
		}
		peer := report.RaftPeer{Name: m.Server, Known: m.Voter}
		if !m.LastContact.IsZero() {
			peer.LastSeen = c.describePeer(m).Active.String()
		}
		r.Peers[peerID(m.Server)] = peer
	}
	return r
}

func visibleConsumers(e *engine.Stream) (n int) {
	for _, c := range e.Consumers() {
		if !c.Settings().Hidden {
			n++
		}
	}
	return n
}

// sortedCopies returns the copies that this server should have of an account's streams, or of all for the empty name.
func (c *cluster) sortedCopies(account string) []*localCopy {
	copies := slices.DeleteFunc(c.localCopies(account), func(l *localCopy) bool {
		return l.Assignment().Role(c.name) == meta.Obsolete
	})
	slices.SortFunc(copies, func(a, b *localCopy) int {
		return cmp.Or(cmp.Compare(a.env.Account, b.env.Account), cmp.Compare(a.env.Name, b.env.Name))
	})
	return copies
}

// addFollowers adds the replicas that this server does not lead to the reports of their accounts, which are sorted.
func (c *cluster) addFollowers(reports []AccountReport, d Detail) {
	for _, l := range c.sortedCopies("") {
		i, found := slices.BinarySearchFunc(reports, l.env.Account, func(r AccountReport, name string) int {
			return cmp.Compare(r.Name, name)
		})
		if e := l.Stream(); found && e != nil && l.served.Load() == nil {
			l.addToReport(&reports[i], e, d)
		}
	}
	for i := range reports {
		slices.SortFunc(reports[i].Streams, func(a, b StreamReport) int { return cmp.Compare(a.Name, b.Name) })
	}
}

func (l *localCopy) addToReport(r *AccountReport, e *engine.Stream, d Detail) {
	state, reserved := e.State(), uint64(l.Assignment().MaxBytes)
	used, total := &r.Usage.Storage, &r.Usage.ReservedStorage
	if l.storage == api.MemoryStorage {
		used = &r.Usage.Memory
		total = &r.Usage.ReservedMemory
	}
	*used = *used + state.Bytes
	*total = *total + reserved
	r.Messages += state.Messages
	r.Usage.Streams++
	r.Usage.Consumers += visibleConsumers(e)
	if !d.Streams && !d.Consumers || d.LeadersOnly {
		return
	}
	info := l.followerInfo()
	if info == nil {
		return
	}
	stream := StreamReport{Name: l.env.Name, Created: info.Created, Cluster: info.Cluster, State: info.State}
	stream.Store, stream.Driver = l.cluster.js.storeOf(e)
	if d.Configurations {
		stream.Config = &info.Config
	}
	if d.Consumers {
		// Tools expect a consumer with one replica on one server only.
		stream.Consumers = slices.DeleteFunc(l.followerConsumers(), func(info *api.ConsumerInfo) bool {
			return info.Config.Replicas == 1
		})
	}
	for _, consumer := range stream.Consumers {
		consumer.Cluster = l.consumerBlock(info.Cluster, consumer)
		if !d.Configurations {
			consumer.Config = nil
		}
	}
	l.addGroupNames(&stream, d)
	r.Streams = append(r.Streams, stream)
}

// addGroupNames also names the streams and consumers with one replica, because tools compare all copies that have the
// same group name.
func (l *localCopy) addGroupNames(r *StreamReport, d Detail) {
	if !d.RaftGroups {
		return
	}
	a := l.Assignment()
	r.RaftGroup = groupName(a, "")
	for _, info := range r.Consumers {
		name := groupName(a, info.Name)
		if info.Cluster.Group == nil {
			name = formatGroupName(a, info.Name, 1)
		}
		r.ConsumerGroups = append(r.ConsumerGroups, report.ConsumerGroup{Name: info.Name, RaftGroup: name})
	}
}

// health checks the meta group and this server's copies. The arguments are those of [JetStream.Health].
func (c *cluster) health(account, stream, consumer string) (issues []HealthIssue) {
	if err := c.feed.Health(); err != nil {
		return []HealthIssue{{Text: "JetStream " + diagnosis.Explain(doctor.Metadata, err)}}
	}
	copies := c.sortedCopies(account)
	if account != "" && len(copies) == 0 {
		text := fmt.Sprintf("JetStream account %q not found", account)
		return []HealthIssue{{Account: account, Missing: true, Text: text}}
	}
	copies = slices.DeleteFunc(copies, func(l *localCopy) bool { return stream != "" && l.env.Name != stream })
	if stream != "" {
		issue := HealthIssue{Account: account, Stream: stream, Missing: true}
		if len(copies) == 0 {
			issue.Text = fmt.Sprintf("JetStream stream %q not found on account %q", stream, account)
			return []HealthIssue{issue}
		}
		if e := copies[0].Stream(); consumer != "" && e != nil && e.Consumer(consumer) == nil {
			issue.Consumer = consumer
			issue.Text = fmt.Sprintf("JetStream consumer %q not found for stream %q on account %q",
				consumer, stream, account)
			return []HealthIssue{issue}
		}
	}
	for _, l := range copies {
		issues = append(issues, l.health(account != "")...)
		if e := l.Stream(); e != nil && l.leader() == nil {
			issues = append(issues, readIssues(e)...)
		}
		issues = append(issues, l.storeMoveIssues()...)
	}
	if account == "" {
		issues = append(issues, c.unassignedIssues()...)
		issues = append(issues, c.js.storageIssues()...)
	}
	return issues
}

// health checks the copy. If its account is withdrawn, only a check that names the account fails.
func (l *localCopy) health(namesAccount bool) []HealthIssue {
	starting := l.Starting() // read first: it ends only after the copy works
	if s := l.leader(); s != nil {
		issues := s.health()
		if refused := l.refused.Load(); refused != nil && refused.version > s.version.Load() {
			text := fmt.Sprintf("JetStream stream '%s > %s' has an older configuration: %v",
				s.Account, s.Name, refused.err)
			issues = append(issues, HealthIssue{Account: s.Account, Stream: s.Name, Warning: true, Text: text})
		}
		return issues
	}
	err := l.Health()
	if err == nil && l.Replica() == nil {
		err = errors.New("it has not started")
	}
	if err == nil || starting || l.Assignment().Deleted {
		return nil
	}
	isLeftover := err == api.ErrNotEnabledForAccount && l.cluster.js.isWithdrawn(l.env.Account)
	return []HealthIssue{{
		Account: l.env.Account, Stream: l.env.Name, Warning: isLeftover && !namesAccount,
		Text: fmt.Sprintf("JetStream stream '%s > %s' is not current: %s", l.env.Account, l.env.Name,
			diagnosis.Explain(diagnosis.StreamName(l.env.Account, l.env.Name), err)),
	}}
}

// unassignedIssues warns of the stored streams that the cluster does not serve.
func (c *cluster) unassignedIssues() (issues []HealthIssue) {
	for _, stray := range c.controller.Strays() {
		if name := stray.Name; stray.Err != nil {
			text := fmt.Sprintf("JetStream stream '%s > %s' is stored but offline: %v",
				name.Account, name.Stream, stray.Err)
			issues = append(issues, HealthIssue{Account: name.Account, Stream: name.Stream, Warning: true, Text: text})
		}
	}
	for _, stray := range c.js.Engine.StreamsOfKind(fork.StrayKind(frontendKind)) {
		name, state := stray.Name(), stray.State()
		text := fmt.Sprintf("JetStream stream '%s > %s' %s",
			name.Account, name.Stream, fork.Describe(state.First, state.Last))
		issues = append(issues, HealthIssue{Account: name.Account, Stream: name.Stream, Warning: true, Text: text})
	}
	slices.SortFunc(issues, func(a, b HealthIssue) int { return cmp.Compare(a.Text, b.Text) })
	return issues
}
