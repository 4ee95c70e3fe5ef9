package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

const (
	promiseMethod  = "meta.promise"
	proposalMethod = "meta.proposal"
	// majorityAfter is how long a bootstrap waits for every configured route before a majority will do.
	majorityAfter = 10 * time.Second
	// waitingReportInterval is how often the log says what the bootstrap waits for.
	waitingReportInterval = 30 * time.Second
	bootstrapCallTimeout  = 3 * time.Second
)

// Topology is what a server's configuration and connections say about the cluster that it should be part of.
type Topology struct {
	// Peers are the connected servers that have JetStream in this domain, in sorted order.
	Peers []string `json:"peers,omitempty"`
	// Configured are the other servers that the configured routes lead to, with or without JetStream.
	Configured []string `json:"configured,omitempty"`
	// Unanswered counts the configured routes that lead nowhere yet.
	Unanswered int `json:"unanswered,omitempty"`
	// NeedsAll is set if a majority of the configured routes will not do.
	NeedsAll bool `json:"needs_all,omitempty"`
	// Clusters are the other clusters that are configured as gateways. Each must contribute a founder.
	Clusters []string `json:"clusters,omitempty"`
	// Extends is set while the server waits to join its hub's cluster as an observer.
	Extends bool `json:"extends,omitempty"`
	// Single is set for a server without routes and gateways. Unless it extends, it founds a cluster alone.
	Single bool `json:"single,omitempty"`
	// Importing is set while the server takes part in, or waits for, the import of a cluster of nats-server.
	Importing bool `json:"importing,omitempty"`
}

// bootstrap gives a server its cluster ID: that of any server that has one, or a new one that all founders have
// promised to accept.
type bootstrap struct {
	*Cluster
	topology func() Topology
	started  time.Time
	reported time.Time // when the log last said what is missing
	accepted *proposal // this server's proposal from the last promise until it is stored

	obstacle atomic.Pointer[error] // of the last step that failed
	agreed   atomic.Pointer[ID]    // the last cluster that this process has founded, or promised to found

	mu      wait.Mutex // serializes changes of the identity
	pending ID         // this server's proposal until it is refused or stored
}

// advance takes the next step towards a cluster ID, and reports what holds it up.
func (b *bootstrap) advance(ctx context.Context) {
	err := b.joinOrFound(ctx)
	if err == nil {
		return
	}
	if refusal := b.Refusal(); refusal != nil { // to joinOrFound, a refused server is merely silent
		err = fmt.Errorf("this server %w", refusal)
	}
	b.obstacle.Store(&err)
	// Servers start at slightly different times, so a short wait is normal and needs no warning.
	overdue := time.Since(b.started) >= majorityAfter
	if overdue && time.Since(b.reported) >= waitingReportInterval {
		b.reported = time.Now()
		b.log.Warn("JetStream is waiting for its cluster", "reason", err)
	}
}

// joinOrFound joins a cluster if there is one, and otherwise helps to found one. Its error says what is missing.
func (b *bootstrap) joinOrFound(ctx context.Context) error {
	topology := b.topology()
	linked := b.network.Peers()
	id := b.currentIdentity()
	if id.Cluster != (ID{}) {
		// The server has its ID, and only its replica is not open yet. maintain does that.
		return nil
	}
	b.shareTopology(&topology)
	all := b.knownStatuses()
	voters, linkedVoters := withoutObservers(b.name, all, linked)
	existing := clusterToJoin(voters, linkedVoters, id.Promise.Cluster)
	hasPromised := id.Promise.Cluster != ID{}

	switch {
	case topology.Extends && !hasPromised:
		// A leaf server joins its hub, unless its own cluster already has a meta group. One that has made a promise
		// must keep it, since the proposer may count on it.
		return b.extend(ctx, &topology, all)
	case topology.Single:
		// It has no routes or gateways, so there is nobody to wait for. If it has made a promise, adopt refuses.
		return b.foundAlone(ctx, all[b.name].Info)
	case existing != ID{}:
		// A connected server other than an observer has a cluster, which may be the promised one. Joining comes first,
		// so that no second cluster is founded beside it. A cluster of which only the ID is left does not count.
		return b.join(ctx, existing)
	default:
		// There is no cluster to join, so the connected servers must agree on a new one.
		return b.helpToFound(ctx, id.Promise, voters, linkedVoters)
	}
}

// helpToFound is the step of a server that has found no cluster to join. The promise is zero if it has made none.
func (b *bootstrap) helpToFound(
	ctx context.Context, promise proposal, voters map[string]status, linkedVoters []string,
) error {
	if b.accepted != nil {
		// All founders have accepted this server's proposal, but storing it has failed. That write may have reached the
		// disk, so the proposal can no longer be withdrawn, and the write is repeated.
		return b.found(ctx)
	}
	if err := b.checkMayFound(); err != nil {
		// Its damaged metadata is set aside, so a cluster exists. A new one would know none of its streams.
		return err
	}
	if promise.Cluster != (ID{}) {
		// It may take part in no other proposal until the proposer has withdrawn this one.
		return b.checkPromise(ctx, promise)
	}
	// It is free, and proposes if it is the first of the founders that it sees. Other servers may see other founders,
	// but each takes part in only one proposal.
	majorityWillDo := time.Since(b.started) >= majorityAfter
	founders, err := chooseFounders(voters, linkedVoters, majorityWillDo)
	if err != nil {
		return err
	}
	for _, founder := range founders {
		if voters[founder.Server].ClusterID != (ID{}) {
			// Only the status that it sends after leaving says whether it brings streams.
			return fmt.Errorf("server %q has not left its old cluster yet", founder.Server)
		}
	}
	return b.propose(ctx, proposal{randomID(b.random), founders, offeringServers(voters)})
}

// shareTopology puts a topology into this server's status, which says that it has no metadata. nil takes it out.
func (c *Cluster) shareTopology(topology *Topology) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if self := c.peers[c.name]; !reflect.DeepEqual(self.Topology, topology) {
		self.Topology = topology
		signal(c.wake)
	}
}

// knownStatuses returns those of this server and the connected ones.
func (c *Cluster) knownStatuses() map[string]status {
	c.mu.Lock()
	defer c.mu.Unlock()
	statuses := make(map[string]status)
	for name, p := range c.peers {
		if p.known {
			statuses[name] = p.status
		}
	}
	return statuses
}

// BootstrapWait says why a server without a cluster ID has none yet.
func (c *Cluster) BootstrapWait() string {
	if err := c.bootstrap.obstacle.Load(); err != nil {
		return (*err).Error()
	}
	return "the server is starting"
}

// checkMayFound refuses a new cluster while the metadata of the old one is set aside. The new one would know none of
// the streams, and let clients create them again.
func (b *bootstrap) checkMayFound() error {
	if folder := b.store.SetAside(); folder != "" {
		return fmt.Errorf("server %q has set its damaged metadata aside in %s, and no connected server has a copy: "+
			"start one that has. %s", b.name, folder, diagnosis.AskDoctor)
	}
	return nil
}

// existingCluster returns the ID that another server has: the promised one, or else that of the most servers.
func existingCluster(statuses map[string]status, promised ID) (best ID) {
	servers := make(map[ID]int)
	for _, name := range slices.Sorted(maps.Keys(statuses)) {
		id := statuses[name].ClusterID
		switch {
		case id == ID{}:
		case id == promised:
			return id
		default:
			servers[id]++
			if servers[id] > servers[best] {
				best = id
			}
		}
	}
	return best
}

// chooseFounders returns the servers that can found a cluster, in the order of their names, or says what is missing.
// None of the servers has metadata, but some may still have a cluster ID.
func chooseFounders(statuses map[string]status, linked []string, majorityWillDo bool) ([]consensus.Member, error) {
	names := slices.Sorted(maps.Keys(statuses))
	clusters := make(map[string]bool)
	var founders []consensus.Member
	for _, name := range names {
		info := statuses[name].Info
		clusters[info.Cluster] = true
		founders = append(founders, consensus.Member{Server: name, Incarnation: info.Incarnation})
	}
	if len(names) < 2 {
		return nil, errors.New("no other Trellis server with JetStream is connected")
	}
	for _, name := range names {
		t := statuses[name].Topology
		if t == nil {
			return nil, fmt.Errorf("server %q is starting", name)
		}
		if t.Importing {
			return nil, fmt.Errorf("server %q is waiting for the import of the streams of nats-server", name)
		}
		if silent := without(slices.Concat(t.Peers, linked), names...); len(silent) > 0 {
			return nil, fmt.Errorf("server %q does not answer; route permissions must allow $TRL.>", silent[0])
		}
		if i := slices.IndexFunc(t.Clusters, func(name string) bool { return !clusters[name] }); i >= 0 {
			return nil, fmt.Errorf("no server of cluster %q answers", t.Clusters[i])
		}
		if t.Unanswered > 0 && t.NeedsAll {
			return nil, fmt.Errorf("%d of the routes of server %q do not answer, and found_with_all is set. If one "+
				"leads to a single server, restart that with the cluster's configuration, in Kubernetes by deleting "+
				"its pod", t.Unanswered, name)
		}
		if t.Unanswered > 0 && (!majorityWillDo || !isMajority(statuses, statuses[name].Info.Cluster)) {
			return nil, fmt.Errorf("%d of the routes of server %q do not answer", t.Unanswered, name)
		}
	}
	return founders, nil
}

// isMajority reports whether the servers of one cluster list each other as routes, and are more than half of what each
// of them lists. No other set of servers with such lists can then found a cluster too.
func isMajority(statuses map[string]status, cluster string) bool {
	var names []string
	for name, s := range statuses {
		if s.Info.Cluster == cluster {
			names = append(names, name)
		}
	}
	return !slices.ContainsFunc(names, func(name string) bool {
		t := statuses[name].Topology
		return t == nil || len(without(without(names, name), t.Configured...)) > 0 || len(names) <= t.Unanswered
	})
}

// join adopts a cluster ID, as a founder if this server has promised that.
func (b *bootstrap) join(ctx context.Context, cluster ID) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := identity{Cluster: cluster}
	if promise := b.currentIdentity().Promise; promise.Cluster == cluster {
		next.Founders = promise.Founders
		next.Bringing = promise.Bringing
	}
	if err := b.saveIdentity(ctx, next); err != nil {
		return err
	}
	b.log.Info("Joining the JetStream cluster", "cluster_id", cluster)
	return nil
}

func (b *bootstrap) currentIdentity() identity {
	b.Cluster.mu.Lock()
	defer b.Cluster.mu.Unlock()
	return b.identity
}

// propose founds a cluster if this server is the first founder and all others promise. A proposal that is neither
// pending nor stored as the proposer's cluster ID is withdrawn, also by a crash.
func (b *bootstrap) propose(ctx context.Context, p proposal) error {
	if proposer := p.Founders[0].Server; proposer != b.name {
		return fmt.Errorf("server %q has not proposed a cluster yet", proposer)
	}
	b.mu.Lock()
	if b.currentIdentity().Promise.Cluster != (ID{}) {
		b.mu.Unlock()
		return nil
	}
	b.pending = p.Cluster
	b.mu.Unlock()

	body, _ := json.Marshal(p) // it holds nothing that fails to encode
	calling, cancel := context.WithTimeout(ctx, bootstrapCallTimeout)
	defer cancel()
	failures := make([]error, len(p.Founders))
	var calls sync.WaitGroup
	for i, founder := range p.Founders[1:] {
		calls.Go(func() { _, failures[i] = b.network.Call(calling, founder.Server, promiseMethod, body) })
	}
	calls.Wait()

	if err := errors.Join(failures...); err != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.pending = ID{}
		return err
	}
	b.accepted = &p
	return b.found(ctx)
}

// found stores the accepted proposal. After an error that stays pending, because the write may have reached the disk.
func (b *bootstrap) found(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.accepted
	b.agreed.Store(&p.Cluster)
	founded := identity{Cluster: p.Cluster, Founders: p.Founders, Bringing: p.Bringing}
	if err := b.saveIdentity(ctx, founded); err != nil {
		return err
	}
	b.pending = ID{}
	b.accepted = nil
	b.log.Info("Founding a JetStream cluster", "cluster_id", p.Cluster, "servers", len(p.Founders))
	return nil
}

// handlePromise promises durably to take part in a proposal, and in no other.
func (b *bootstrap) handlePromise(ctx context.Context, from string, body []byte) ([]byte, error) {
	var p proposal
	if err := json.Unmarshal(body, &p); err != nil || len(p.Founders) == 0 || p.Founders[0].Server != from {
		return nil, errors.New("malformed proposal")
	}
	if err := b.checkMayFound(); err != nil {
		return nil, err
	}
	// Requests are handled in any order, so only the proposer knows whether this one replaces the promised one.
	var withdrawn ID
	if held := b.currentIdentity().Promise; held.Cluster != (ID{}) {
		over, err := b.isWithdrawn(ctx, held)
		if err != nil {
			return nil, err
		}
		if over {
			withdrawn = held.Cluster
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	id := b.currentIdentity()
	free := id.Promise.Cluster == ID{} || id.Promise.Cluster == withdrawn
	if id.Cluster != (ID{}) || b.pending != (ID{}) || !free || b.ctx.Err() != nil {
		return nil, fmt.Errorf("server %q takes part in another cluster", b.name)
	}
	b.agreed.Store(&p.Cluster)
	return nil, b.saveIdentity(ctx, identity{Promise: p})
}

// The answers to proposalMethod.
const (
	proposalAlive     = "alive"
	proposalWithdrawn = "withdrawn"
)

func (b *bootstrap) handleProposal(_ context.Context, _ string, body []byte) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if id := string(body); id == b.pending.String() || id == b.currentIdentity().Cluster.String() {
		return []byte(proposalAlive), nil
	}
	return []byte(proposalWithdrawn), nil
}

// isWithdrawn asks the proposer whether it has withdrawn a proposal, which is final.
func (b *bootstrap) isWithdrawn(ctx context.Context, p proposal) (bool, error) {
	proposer := p.Founders[0].Server
	calling, cancel := context.WithTimeout(ctx, bootstrapCallTimeout)
	defer cancel()
	answer, err := b.network.Call(calling, proposer, proposalMethod, []byte(p.Cluster.String()))
	if err != nil {
		return false, fmt.Errorf("server %q has proposed a cluster, and does not answer: %w", proposer, err)
	}
	return string(answer) == proposalWithdrawn, nil
}

// checkPromise drops a promise whose proposal was withdrawn.
func (b *bootstrap) checkPromise(ctx context.Context, p proposal) error {
	withdrawn, err := b.isWithdrawn(ctx, p)
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if withdrawn && b.currentIdentity().Promise.Cluster == p.Cluster {
		return b.saveIdentity(ctx, identity{})
	}
	return nil
}
