package meta

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/replication/consensus"
)

// The leader's decisions about single streams. Each returns the new assignment.

// check refuses a specification that is malformed, or that collides with a stream other than the one with the ID.
func (s *step) check(spec *Spec, id ID) (existing *Assignment, err error) {
	if spec.Account == "" || spec.Name == "" || spec.Replicas < 1 {
		return nil, fmt.Errorf("%w: a stream needs an account, a name and at least one replica", ErrInvalid)
	}
	others := s.accounts[spec.Account]
	if other := others[spec.Name]; other != nil && other.ID != id {
		return other, ErrNameInUse
	}
	for _, other := range others {
		for _, theirs := range other.Subjects {
			overlaps := func(ours string) bool { return subject.Intersects(ours, theirs) }
			if other.ID != id && slices.ContainsFunc(spec.Subjects, overlaps) {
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
		a.Founders = append(a.Founders, s.servers[name].member(spec.Memory))
	}
	return a, s.putSpec(a)
}

func (s *step) adopt(server string, spec Spec, id ID, created time.Time, sharedStore string) (*Assignment, error) {
	if known := s.streams[id]; known != nil {
		return known, nil
	}
	record := s.member(server)
	if record == nil {
		return nil, ErrUnknownServer
	}
	if sharedStore != "" && s.stores[sharedStore].Owner != server {
		return nil, ErrSharedStore
	}
	spec.Replicas = 1
	if existing, err := s.check(&spec, id); err != nil {
		return existing, err
	}
	a := &Assignment{
		Spec: spec, ID: id, Created: created, Cluster: record.Cluster, Members: []string{server},
		Founders: []consensus.Member{record.member(spec.Memory)}, SharedStore: sharedStore,
	}
	s.note("A stream has joined the cluster", "account", a.Account, "stream", a.Name, "server", server)
	return a, s.putSpec(a)
}

func (s *step) update(id ID, spec Spec, leader string) (*Assignment, error) {
	old, err := s.live(id)
	if err != nil {
		return nil, err
	}
	if spec.Account != old.Account || spec.Name != old.Name || spec.Memory != old.Memory {
		return nil, fmt.Errorf("%w: a stream's account, name and storage type cannot change", ErrInvalid)
	}
	if _, err := s.check(&spec, id); err != nil {
		return nil, err
	}
	a := old.clone()
	a.Spec = spec
	move := !spec.Placement.Equal(old.Placement) && !spec.Placement.Equal(Placement{})
	scale := spec.Replicas != old.Replicas
	members := old.Members
	switch {
	case spec.Store != old.Store && s.sharedStore(&spec, &s.servers[members[0]].ServerInfo) != old.SharedStore:
		err = fmt.Errorf("%w; in a cluster, it cannot move into or out of that store", ErrSharedStore)
	case !move && !scale:
	case old.SharedStore != "":
		err = ErrSharedStore
	case old.Change != nil && old.Change.Move:
		err = ErrMoveInProgress
	case move && scale:
		err = ErrMoveAndScale
	case move && old.Change != nil:
		err = ErrChangeInProgress
	case move:
		members, a.Cluster, err = s.chooseCluster(selection{spec: &spec, cluster: old.Cluster, prefer: old.Members})
	case spec.Replicas > len(members):
		members, err = s.choose(selection{spec: &spec, cluster: old.Cluster, keep: members, prefer: old.Leaving})
	default:
		members = slices.Clone(members)
		slices.SortStableFunc(members, func(a, b string) int {
			return cmp.Or(cmp.Compare(rank(a == leader), rank(b == leader)), s.onlineFirst(a, b))
		})
		members = members[:spec.Replicas]
	}
	if err = cmp.Or(err, s.checkGrowth(old, &spec, members)); err != nil {
		return nil, err
	}
	a.setMembers(old, members, move, s.now)
	return a, s.putSpec(a)
}

// checkGrowth refuses a higher MaxBytes that a remaining member cannot reserve.
func (s *step) checkGrowth(old *Assignment, spec *Spec, members []string) error {
	growth := spec.MaxBytes - max(old.MaxBytes, 0)
	for _, name := range members {
		if record := s.member(name); growth > 0 && record != nil && slices.Contains(old.Members, name) {
			capacity := record.store(spec.Memory).Capacity
			if capacity >= 0 && growth > capacity-s.loads[name].reserved[storageIndex(spec.Memory)] {
				return &PlacementError{NoStorage: true}
			}
		}
	}
	return nil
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
	a.Founders = nil
	a.Retired = nil
	s.putAssignment(a)
	return a, nil
}

// converged ends a change. The revision is 0 in the requests of older servers.
func (s *step) converged(id ID, members []string, revision uint64) (*Assignment, error) {
	old, err := s.live(id)
	switch {
	case err != nil:
		return nil, err
	case !sameServers(old.Members, members):
		return nil, ErrConflict
	case old.Change == nil:
		return old, nil
	case revision != 0 && revision != old.Revision: // the group may have had other members in between
		return nil, ErrConflict
	}
	a := old.clone()
	a.discard(a.Leaving, s.revision)
	a.Leaving = nil
	a.Change = nil
	if len(a.Members) == 1 {
		a.Founders = []consensus.Member{s.servers[a.Members[0]].member(a.Memory)}
		a.Retired = nil
		a.Lineage++
	}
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
	case old.SharedStore != "":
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

func (s *step) cancelChange(id ID, config []byte) (*Assignment, error) {
	old, err := s.live(id)
	if err != nil {
		return nil, err
	}
	if old.Change == nil {
		return nil, ErrNoChange
	}
	removed := func(name string) bool { return s.member(name) == nil }
	members := slices.DeleteFunc(slices.Clone(old.Change.Members), removed)
	if len(members) == 0 {
		return nil, ErrUnknownServer
	}
	a := old.clone()
	a.Cluster = old.Change.Cluster
	a.Replicas = old.Change.Replicas
	a.Placement = old.Change.Placement
	if config != nil {
		a.Config = config
	}
	a.setMembers(old, members, false, s.now)
	return a, s.putSpec(a)
}
