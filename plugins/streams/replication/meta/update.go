package meta

import (
	"cmp"
	"fmt"
	"slices"
)

// The leader's decisions about the update of a stream, and about its cancellation.

// update replaces a stream's specification, and starts the change of members and the move between stores that this
// needs. A scale-down keeps leader, the server that leads the stream, which may be "".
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
	// This comes before the stores are compared, because it corrects spec.Store for a stream that was redirected.
	a := old.withSpec(&spec)
	// The empty placement asks nothing of the members, so dropping a placement moves nothing.
	newPlacement := !spec.Placement.Equal(old.Placement) && !spec.Placement.Equal(Placement{})
	if err := s.checkStoreChange(old, &spec, newPlacement); err != nil {
		return nil, err
	}
	wanted := memberUpdate{
		newPlacement: newPlacement, scales: spec.Replicas != old.Replicas,
		lackingStore: s.lackingNewStore(old, &spec), leader: leader,
	}
	if err := wanted.check(old.Change); err != nil {
		return nil, err
	}
	members, cluster, err := s.updatedMembers(old, &spec, wanted)
	if err != nil {
		return nil, err
	}
	if err := s.checkGrowth(old, &spec, members); err != nil {
		return nil, err
	}
	if err := s.checkGroupLimit(old, &spec, members); err != nil {
		return nil, err
	}
	a.Cluster = cluster
	a.setMembers(old, members, wanted.moves(), s.now)
	if a.Store != old.Store {
		s.startStoreMove(a, old, s.sharedTarget(&spec, old.Members))
	}
	return a, s.putSpec(a)
}

// memberUpdate is what an update asks of a stream's members.
type memberUpdate struct {
	newPlacement bool     // it has another placement, which is not empty
	scales       bool     // it has another number of replicas
	lackingStore []string // the members that lack the store which it newly names
	leader       string   // of the stream; may be ""
}

// moves reports whether the update may replace members, rather than only add or drop some.
func (u memberUpdate) moves() bool { return u.newPlacement || len(u.lackingStore) > 0 }

// keepsMembers reports whether the update asks nothing of the members.
func (u memberUpdate) keepsMembers() bool { return !u.moves() && !u.scales }

// check refuses the combinations for which the JetStream API has an error. running is the change of members that is in
// progress, or nil.
func (u memberUpdate) check(running *Change) error {
	switch {
	case u.keepsMembers():
		// It cannot disturb a change in progress, so limits and subjects can be edited at any time.
		return nil
	case running != nil && running.Move:
		// A move must end, or be cancelled, before an update changes the members again.
		return ErrMoveInProgress
	case u.newPlacement && u.scales:
		// The client must send two updates. A new store is Trellis's own case, and may come with a new number.
		return ErrMoveAndScale
	case running != nil && u.moves():
		// A change other than a move is running, such as scaling or the replacement of a removed server. Only another
		// number of replicas may redirect it.
		return ErrChangeInProgress
	}
	return nil
}

// updatedMembers returns the members of a stream after an update, and their cluster.
func (s *step) updatedMembers(old *Assignment, spec *Spec, u memberUpdate) (_ []string, cluster string, _ error) {
	switch {
	case u.keepsMembers():
		// Even if a member is missing or offline: replaceRemoved fills gaps, and an update must not fail for them.
		return old.Members, old.Cluster, nil
	case u.newPlacement:
		// Any member may have to leave, even for another cluster. Those that match are preferred, since they need no
		// copy.
		return s.chooseCluster(selection{spec: spec, cluster: old.Cluster, prefer: old.Members})
	case len(u.lackingStore) > 0:
		// The members without the new store are replaced. The others stay, as far as the number of replicas allows.
		keep := s.survivors(without(old.Members, u.lackingStore...), u.leader, spec.Replicas)
		cluster = s.currentCluster(old, spec)
		members, err := s.choose(selection{spec: spec, cluster: cluster, keep: keep})
		return members, cluster, err
	case spec.Replicas > len(old.Members):
		// The stream needs more members. Servers that an unfinished change has dropped are preferred, since they still
		// have a copy.
		cluster = s.currentCluster(old, spec)
		members, err := s.choose(selection{spec: spec, cluster: cluster, keep: old.Members, prefer: old.Leaving})
		return members, cluster, err
	default:
		// The stream has enough members, as in a scale-down. It needs no new server, so this cannot fail.
		return s.survivors(old.Members, u.leader, spec.Replicas), old.Cluster, nil
	}
}

// survivors returns at most a number of members, by preference the leader and those that are online.
func (s *step) survivors(members []string, leader string, count int) []string {
	members = slices.Clone(members)
	slices.SortStableFunc(members, func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a == leader), rank(b == leader)), s.onlineFirst(a, b))
	})
	return members[:min(count, len(members))]
}

// checkGrowth refuses a higher MaxBytes that a remaining member cannot reserve.
func (s *step) checkGrowth(old *Assignment, spec *Spec, members []string) error {
	for _, name := range members {
		record := s.member(name)
		if record == nil || !slices.Contains(old.Members, name) {
			continue
		}
		growth := spec.MaxBytes
		if old.Memory || !record.isTiered(old.Store) {
			growth -= max(old.MaxBytes, 0)
		}
		capacity := record.capacityFor(spec)
		if growth > 0 && capacity >= 0 && growth > capacity-s.reservedOn(&record.ServerInfo, spec.Memory) {
			return &PlacementError{NoStorage: true}
		}
	}
	return nil
}

// checkGroupLimit refuses to replicate a stream whose server has all the replicated streams that it may have. The
// choice of the new members has checked only those.
func (s *step) checkGroupLimit(old *Assignment, spec *Spec, members []string) error {
	if old.Replicas > 1 || spec.Replicas <= 1 {
		return nil
	}
	for _, name := range members {
		if record := s.member(name); record != nil && record.MaxGroups > 0 && s.loads[name].groups >= record.MaxGroups {
			return &PlacementError{TooMany: true}
		}
	}
	return nil
}

// cancelChange turns a change of members, a move between stores, or both, back to where they began. The way back is a
// change like any other, since the new members may already have joined the group, or moved their copies.
func (s *step) cancelChange(id ID, config []byte, formerStore string) (*Assignment, error) {
	old, err := s.live(id)
	if err != nil {
		return nil, err
	}
	if old.Change == nil && old.StoreMove == nil {
		return nil, ErrNoChange
	}
	a, members := old.clone(), old.Members
	if old.Change != nil {
		// A former member that has been removed from the cluster cannot return. replaceRemoved fills its place.
		removed := func(name string) bool { return s.member(name) == nil }
		members = slices.DeleteFunc(slices.Clone(old.Change.Members), removed)
		a.Cluster = old.Change.Cluster
		a.Replicas = old.Change.Replicas
		a.Placement = old.Change.Placement
	}
	if len(members) == 0 {
		// All former members were removed, so the stream has nowhere to return to.
		return nil, ErrUnknownServer
	}
	if config != nil {
		// The frontend's configuration repeats the replicas, placement and store, and only the frontend can edit it.
		a.Config = config
	}
	a.Store = formerStore
	changesStore := a.Store != old.Store
	if changesStore || old.StoreMove != nil {
		// An operator may have taken the former store off a server since the move began.
		if err := s.checkHasStore(&a.Spec, members); err != nil {
			return nil, err
		}
	}
	a.setMembers(old, members, false, s.now)
	if changesStore || old.MovesShared() {
		// Any copy that has moved must move back. A stream that names no store can be on its way into or out of a
		// shared one although Store has not changed, and that move must end too.
		s.startStoreMove(a, old, s.sharedStoreAfterCancel(a, members))
	}
	return a, s.putSpec(a)
}

// sharedStoreAfterCancel returns the shared store in which a stream ends up after a cancellation, or "" for a local
// one. The assignment already names its former store.
func (s *step) sharedStoreAfterCancel(a *Assignment, members []string) string {
	switch {
	case a.SharedStore != "":
		// It was to leave that store, and has not switched yet. So it stays, and the move just ends.
		return a.SharedStore
	case a.Store == "":
		// It is in a local store and names none. It stays local, even if its server's default store is a shared one.
		return ""
	default:
		// It returns to the store that it names, whichever kind that is.
		return s.sharedTarget(&a.Spec, members)
	}
}
