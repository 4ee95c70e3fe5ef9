package meta

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// Adoption says from which copy the cluster has taken over a stream of another cluster.
type Adoption struct {
	From string `json:"from"` // the server with that copy
	Last uint64 `json:"last"` // its last sequence
	// Compared are the servers whose copies were no better.
	Compared []string `json:"compared,omitempty"`
	// Lineage is the stream's first one in this cluster. Replicas of a lower one are from the other cluster.
	Lineage  uint64 `json:"lineage"`
	Replicas int    `json:"replicas"` // that the stream had
}

// AdoptCopy is Adopt for the best copy of a stream that other servers may have copies of. The stream gets all its
// replicas at once if they can be placed, by preference on those servers.
func (c *Cluster) AdoptCopy(
	ctx context.Context, spec Spec, id ID, created time.Time, from Adoption,
) (*Assignment, error) {
	return c.ask(ctx, request{Op: opAdoptCopy, Spec: spec, ID: id, Created: created, Adoption: &from})
}

func (s *step) adoptCopy(server string, q *request) (*Assignment, error) {
	if q.Adoption == nil {
		return nil, fmt.Errorf("%w: the adoption names no copy", ErrInvalid)
	}
	alone, isNew, err := s.adoptedAssignment(server, q.Spec, q.ID, q.Created, "")
	if !isNew {
		return alone, err
	}
	alone.Adoption = q.Adoption
	alone.Lineage = q.Adoption.Lineage
	members, err := s.choose(selection{
		spec: &q.Spec, cluster: alone.Cluster, keep: alone.Members, prefer: q.Adoption.Compared,
	})
	if err != nil { // the frontend scales it when it can
		return alone, s.putSpec(alone)
	}
	a := alone.withSpec(&q.Spec)
	a.setMembers(alone, members, false, s.now)
	return a, s.putSpec(a)
}

// Conflict returns [ErrNameInUse] or [ErrSubjectOverlap] if another stream keeps one from being adopted.
func (c *Cluster) Conflict(spec Spec, id ID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := (&step{state: c.state}).check(&spec, id)
	return err
}

// NeverHad reports whether a stream that the cluster neither has nor disowns is certain to come from another cluster.
// Otherwise the proof of its deletion may be missing. restored says that the copy has just come from a backup.
func (c *Cluster) NeverHad(created time.Time, restored bool) bool {
	rescued := c.Generation() != 0
	c.mu.Lock()
	defer c.mu.Unlock()
	founded := c.state.cluster.Founded
	return !founded.IsZero() && (created.Before(founded) || restored && !rescued)
}

// Others returns the other servers that are members or connected, and how many routes may lead to further ones.
func (c *Cluster) Others() (servers []string, unansweredRoutes int) {
	topology := c.bootstrap.topology()
	servers = slices.Concat(topology.Peers, c.network.Peers())
	for _, s := range c.Servers() {
		if !s.Observer {
			servers = append(servers, s.Name)
		}
	}
	servers = slices.DeleteFunc(servers, func(name string) bool { return name == c.name || c.HasRemoved(name) })
	slices.Sort(servers)
	return slices.Compact(servers), max(topology.Unanswered-c.RemovedServers(), 0)
}
