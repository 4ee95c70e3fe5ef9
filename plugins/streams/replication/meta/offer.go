package meta

import (
	"fmt"
	"slices"
)

// A founder may bring the streams that it had as a single server. The cluster creates no stream until it has offered
// them for adoption: a client that creates its stream whenever it connects would put an empty one in their place. The
// proposal names these founders, and the first leader copies the names to the log, so the wait outlasts any restart.

// Offered says that this server has offered all its streams for adoption.
func (c *Cluster) Offered() { c.setOffering(false) }

func (c *Cluster) setOffering(offering bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offering != offering {
		c.offering = offering
		c.classifyPeersLocked()
	}
}

// mayBringStreams reports whether the server may be, or become, a founder for whose streams the cluster waits.
func (id *identity) mayBringStreams() bool {
	return id.Cluster == ID{} || slices.Contains(id.Bringing, id.Server)
}

// offeringServers returns the servers that have streams to offer, in sorted order.
func offeringServers(statuses map[string]status) (names []string) {
	for name, s := range statuses {
		if s.Offering {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// awaitedLocked returns the founders that have neither offered their streams nor been removed.
func (c *Cluster) awaitedLocked() []string {
	awaited := c.state.cluster.Awaited
	if c.state.cluster.Revision == 0 {
		awaited = c.identity.Bringing
	}
	return slices.DeleteFunc(slices.Clone(awaited), func(name string) bool {
		p, record := c.peers[name], c.state.servers[name]
		return p != nil && p.member && !p.Offering || record != nil && record.Removed
	})
}

// checkOffers refuses a new stream while a founder is awaited.
func (s *step) checkOffers() error {
	switch {
	case len(s.awaited) == 0:
		return nil
	case s.online(s.awaited[0]):
		return fmt.Errorf("%w: server %q is still bringing its streams into the new cluster", ErrNoLeader, s.awaited[0])
	}
	return fmt.Errorf("%w: server %q has stopped while bringing its streams into the new cluster: start it again, "+
		"with an empty directory if its data is lost", ErrNoLeader, s.awaited[0])
}

// CheckArrivals returns an error while a server may still bring streams that the cluster does not know. That is so if a
// configured route leads to no server that the cluster has seen, or if a connected one has not offered its streams.
func (c *Cluster) CheckArrivals() error {
	topology := c.bootstrap.topology()
	statuses := c.knownStatuses()
	unexplained := topology.Unanswered - c.RemovedServers()
	for _, s := range c.Servers() {
		isOffline := s.Name != c.name && !slices.Contains(topology.Peers, s.Name)
		if isOffline && s.Cluster == statuses[c.name].Info.Cluster {
			unexplained--
		}
	}
	if unexplained > 0 {
		return fmt.Errorf("%d of this server's routes have not answered yet", unexplained)
	}
	for _, name := range append(topology.Peers, c.name) {
		if s, isKnown := statuses[name]; !isKnown || s.Arriving {
			return fmt.Errorf("server %q is still joining the cluster", name)
		}
	}
	return nil
}
