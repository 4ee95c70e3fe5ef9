package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// An observer is a server that has joined over a leaf node connection. It replicates the meta group and holds streams,
// but never votes in the meta group, so the hub's quorum does not depend on it. The role is stored with the cluster ID.

// Observer reports whether this server has joined as an observer.
func (c *Cluster) Observer() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.identity.Observer
}

// ObserverHasState reports whether this server is an observer with a complete, though possibly outdated, copy of the
// assignments.
func (c *Cluster) ObserverHasState() bool {
	catchingUp := c.Status().CatchingUp
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.identity.Observer && !catchingUp && !c.removed && c.state.member(c.name) != nil
}

// observes reports whether a server is an observer, or waits to become one.
func (s *status) observes() bool { return s.Info.Observer || s.Topology != nil && s.Topology.Extends }

// Observers returns the names of the cluster's observers.
func (c *Cluster) Observers() []string { return observerNames(c.Servers()) }

// observerNames returns the names of the observers among servers.
func observerNames(servers []Server) (names []string) {
	for i := range servers {
		if servers[i].Observer {
			names = append(names, servers[i].Name)
		}
	}
	return names
}

// withoutObservers removes the other observers from the input of a bootstrap. They neither found a cluster nor supply
// the cluster ID of a voter.
func withoutObservers(self string, statuses map[string]status, linked []string) (map[string]status, []string) {
	observes := func(name string) bool {
		s := statuses[name]
		return name != self && s.observes()
	}
	voters := maps.Clone(statuses)
	maps.DeleteFunc(voters, func(name string, _ status) bool { return observes(name) })
	return voters, slices.DeleteFunc(slices.Clone(linked), observes)
}

// extend is the bootstrap step of a server that is to join its hub's cluster. If the servers of its own cluster already
// have a meta group, it joins that one instead.
func (b *bootstrap) extend(ctx context.Context, t *Topology, statuses map[string]status) error {
	siblings := maps.Clone(statuses)
	maps.DeleteFunc(siblings, func(name string, s status) bool {
		return !slices.Contains(t.Peers, name) || s.Info.Observer
	})
	if own := existingCluster(siblings, ID{}); own != (ID{}) {
		return b.join(ctx, own)
	}
	if silent := without(t.Peers, slices.Collect(maps.Keys(statuses))...); len(silent) > 0 {
		return fmt.Errorf("server %q does not answer; route permissions must allow $TRL.>", silent[0])
	}
	if t.Unanswered > 0 && (time.Since(b.started) < majorityAfter || len(t.Peers)+1 <= t.Unanswered) {
		return fmt.Errorf("%d of the routes of server %q do not answer", t.Unanswered, b.name)
	}
	for name, s := range siblings {
		if !s.observes() {
			return fmt.Errorf("server %q does not extend the hub's domain; give all servers of the cluster the same "+
				"remotes and extension_hint", name)
		}
	}
	hub := existingCluster(statuses, ID{})
	if hub == (ID{}) {
		return errors.New("no hub with a meta group answers on the system account's leaf node connection, which must " +
			"allow $TRL.>; to run JetStream without the hub, set " +
			snippet.TOML.Format(snippet.Set("extension_hint", "no_extend")))
	}
	if err := b.adopt(ctx, identity{Cluster: hub, Observer: true}); err != nil {
		return err
	}
	b.log.Info("Joining the hub's JetStream cluster as an observer", "cluster_id", hub)
	return nil
}

// foundAlone founds the cluster of a single server whose hub cannot be extended.
func (b *bootstrap) foundAlone(ctx context.Context, self ServerInfo) error {
	founders := []consensus.Member{{Server: b.name, Incarnation: self.Incarnation}}
	return b.adopt(ctx, identity{Cluster: randomID(b.random), Founders: founders})
}

// adopt stores an identity, unless the server has promised to found a cluster in the meantime.
func (b *bootstrap) adopt(ctx context.Context, id identity) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.currentIdentity().Promise.Cluster != (ID{}) {
		return errors.New("it has promised to found a cluster")
	}
	return b.saveIdentity(ctx, id)
}

// Disconnected reports whether a server has lost a leaf node remote of an account, and so should not lead the
// account's streams.
func (c *Cluster) Disconnected(server, account string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[server]
	return p != nil && p.known && slices.Contains(p.Disconnected, account)
}
