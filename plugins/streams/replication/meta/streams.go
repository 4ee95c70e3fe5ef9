package meta

import (
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// The leader's decisions about single streams. Each returns the new assignment.

// check refuses a specification that is malformed, or that collides with a stream other than the one with the ID.
func (s *step) check(spec *Spec, id ID) (existing *Assignment, err error) {
	if spec.Account == "" || spec.Name == "" || spec.Replicas < 1 {
		return nil, fmt.Errorf("%w: a stream needs an account, a name and at least one replica", ErrInvalid)
	}
	if other := s.accounts[spec.Account][spec.Name]; other != nil && other.ID != id {
		return other, ErrNameInUse
	}
	if subjects := s.subjects[spec.Account]; subjects != nil {
		for other := range subjects.Overlapping(spec.Subjects...) {
			if other != id {
				return nil, ErrSubjectOverlap
			}
		}
	}
	return nil, nil
}

func (s *step) create(spec Spec, cluster string) (*Assignment, error) {
	a := &Assignment{Spec: spec, ID: s.issueID(), Created: s.now.UTC()}
	existing, err := s.check(&spec, a.ID)
	if err != nil {
		return existing, err
	}
	if err := s.checkOffers(); err != nil {
		return nil, err
	}
	a.Members, a.Cluster, err = s.chooseCluster(selection{spec: &spec, isNew: true, cluster: cluster})
	if err != nil {
		return nil, err
	}
	s.leaderFirst(a.Members)
	if shared := s.sharedStore(&spec, &s.servers[a.Members[0]].ServerInfo); shared != "" {
		if err := s.placeShared(a, shared); err != nil {
			return nil, err
		}
	}
	for _, name := range a.Members {
		a.Founders = append(a.Founders, s.servers[name].member(&spec))
	}
	return a, s.putSpec(a)
}

func (s *step) adopt(server string, spec Spec, id ID, created time.Time, sharedStore string) (*Assignment, error) {
	a, isNew, err := s.adoptedAssignment(server, spec, id, created, sharedStore)
	if !isNew {
		return a, err
	}
	return a, s.putSpec(a)
}

// adoptedAssignment returns the assignment of a stream that one server holds alone. The caller writes a new one.
func (s *step) adoptedAssignment(
	server string, spec Spec, id ID, created time.Time, sharedStore string,
) (a *Assignment, isNew bool, err error) {
	if known := s.streams[id]; known != nil {
		return known, false, nil
	}
	record := s.member(server)
	if record == nil {
		return nil, false, ErrUnknownServer
	}
	if sharedStore != "" && s.stores[sharedStore].Owner != server {
		return nil, false, ErrSharedStore
	}
	spec.Replicas = 1
	if existing, err := s.check(&spec, id); err != nil {
		return existing, false, err
	}
	a = &Assignment{
		Spec: spec, ID: id, Created: created, Cluster: record.Cluster, Members: []string{server},
		Founders: []consensus.Member{record.member(&spec)}, SharedStore: sharedStore,
	}
	s.note("A stream has joined the cluster", "account", a.Account, "stream", a.Name, "server", server)
	return a, true, nil
}

func (s *step) delete(id ID) (*Assignment, error) {
	old, err := s.live(id)
	if err != nil {
		return nil, err
	}
	a := old.clone()
	a.discard(a.Holders(), s.revision)
	a.Deleted = true
	a.Members = nil
	a.Leaving = nil
	a.Change = nil
	a.StoreMove = nil
	a.Founders = nil
	a.Retired = nil
	s.putAssignment(a)
	return a, nil
}

// converged ends a change.
func (s *step) converged(id ID, members []string, revision uint64) (*Assignment, error) {
	old, err := s.live(id)
	switch {
	case err != nil:
		return nil, err
	case !sameServers(old.Members, members):
		return nil, ErrConflict
	case old.Change == nil:
		return old, nil
	case revision != old.Revision: // the group may have had other members in between
		return nil, ErrConflict
	}
	a := old.clone()
	a.discard(a.Leaving, s.revision)
	a.Leaving = nil
	a.Change = nil
	a.endStoreMove()
	if len(a.Members) == 1 {
		a.Founders = []consensus.Member{s.servers[a.Members[0]].member(&a.Spec)}
		a.Retired = nil
		a.Lineage++
	}
	s.followOwner(a)
	s.putAssignment(a)
	return a, nil
}

// release notes that a server has deleted its copies, each as decided by some revision.
func (s *step) release(server string, released map[ID]uint64) {
	for id, revision := range released {
		if old := s.streams[id]; old != nil && !s.full() {
			if since, ok := old.Obsolete[server]; ok && since <= revision {
				a := old.clone()
				a.release(server, s.generation)
				s.putAssignment(a)
			}
		}
	}
}

func (s *step) replacePeer(id ID, server string, tags []string) (*Assignment, error) {
	old, err := s.live(id)
	switch {
	case err != nil:
		return nil, err
	case !slices.Contains(old.Members, server):
		return nil, ErrNotMember
	case old.SharedStore != "" || old.EntersSharedStore():
		return nil, ErrSharedStore
	}
	members, err := s.choose(selection{
		spec: &old.Spec, cluster: old.Cluster, keep: without(old.Members, server), avoid: []string{server}, tags: tags,
	})
	if err != nil {
		return nil, err
	}
	a := old.clone()
	a.setMembers(old, members, true, s.now)
	s.putAssignment(a)
	return a, nil
}
