package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// The leader's decisions about shared stores. The epoch of such a store covers all its streams, so the store is what
// moves: its owner opens it, which fences the last one.

// failoverDelay is how long the owner of a shared store may be offline before another server gets the store.
const failoverDelay = 2 * time.Second

// assignStores gives each shared store an owner that is online.
func (s *step) assignStores(leadingSince time.Time) error {
	candidates := make(map[string][]string) // by store
	for _, name := range slices.Sorted(maps.Keys(s.servers)) {
		if record := s.member(name); record != nil && s.online(name) && !record.LameDuck {
			for _, store := range record.SharedStores {
				candidates[store] = append(candidates[store], name)
			}
		}
	}
	for store, servers := range candidates {
		owner := s.stores[store].Owner
		if slices.Contains(servers, owner) {
			continue
		}
		if s.member(owner) != nil && !s.online(owner) {
			since := leadingSince
			if p := s.peers[owner]; p != nil && !p.lastSeen.IsZero() {
				since = p.lastSeen
			}
			if s.now.Sub(since) < failoverDelay {
				continue
			}
		}
		next := slices.MinFunc(servers, func(a, b string) int {
			return cmp.Compare(s.loads[a].streams, s.loads[b].streams)
		})
		last := s.stores[store]
		if last.Owner != "" && last.Confirmed == 0 {
			// It could not open the store. By their load, two such servers could take turns for ever.
			after, _ := slices.BinarySearch(servers, last.Owner)
			next = servers[after%len(servers)]
		}
		grant := Ownership{
			Store: store, Owner: next, Revision: s.revision, DataID: last.DataID, Epoch: last.Epoch,
			Offering: last.Offering,
		}
		s.put(storePrefix+store, grant)
		s.note("A shared store has a new owner", "store", store, "server", next)
	}
	return nil
}

// followStores assigns the streams that are in shared stores or enter them, and the deletion of their data, to the
// stores' owners.
func (s *step) followStores() error {
	if len(s.stores) == 0 {
		return nil
	}
	for _, old := range s.streams {
		if old.EntersSharedStore() && !s.full() {
			if a := old.clone(); s.followOwner(a) {
				s.putAssignment(a)
			}
		}
		owner := s.stores[old.SharedStore].Owner
		_, deletes := old.Obsolete[owner]
		if owner == "" || deletes || slices.Contains(old.Members, owner) || s.full() {
			continue
		}
		a := old.clone()
		if a.Deleted {
			a.Obsolete = map[string]uint64{owner: s.revision}
		} else {
			a.Members = []string{owner}
			a.Cluster = s.servers[owner].Cluster
			a.Founders = []consensus.Member{s.servers[owner].member(&a.Spec)}
		}
		if a.StoreMove != nil {
			a.noteReleased(old.Members[0], s.generation) // it may have a copy that was never committed
			a.resetTurn()
		}
		s.putAssignment(a)
	}
	return nil
}

// releaseStoreNames ends the ownership of each shared store whose name has passed to a local store.
func (s *step) releaseStoreNames() error {
	for store, last := range s.stores {
		if last.Owner != "" && s.hasBecomeLocal(store) {
			// The record stays, because earlier releases cannot apply its deletion.
			s.put(storePrefix+store, Ownership{Store: store, DataID: last.DataID, Epoch: last.Epoch})
			s.note("A store is no longer shared", "store", store)
		}
	}
	return nil
}

// hasBecomeLocal reports whether a server has a local store with the name of a shared one, which no server offers and
// no stream is in or enters. The lack of offers alone proves nothing: the database may be down.
func (s *state) hasBecomeLocal(store string) bool {
	isLocal := false
	for _, record := range s.servers {
		if record.Removed {
			continue
		}
		if slices.Contains(record.SharedStores, store) {
			return false
		}
		_, has := record.Stores[store]
		isLocal = isLocal || has
	}
	if !isLocal {
		return false
	}
	for _, a := range s.streams {
		isInStore := !a.Deleted && a.SharedStore == store
		if isInStore || a.EntersSharedStore() && a.StoreMove.To == store {
			return false
		}
	}
	return true
}

// confirmStore checks that the server which has opened a store still owns it, and has found the right data. Other data
// is accepted only while no stream depends on the store.
func (s *step) confirmStore(server string, opened Ownership) error {
	known := s.stores[opened.Store]
	if known.Owner != server || known.Revision != opened.Revision {
		return ErrConflict
	}
	for _, a := range s.streams {
		if known.DataID != opened.DataID && !a.Deleted && a.SharedStore == opened.Store {
			return ErrOtherData
		}
	}
	mayHaveUnknownStreams := known.Offering || known.DataID != opened.DataID
	known.Offering = opened.Offering && mayHaveUnknownStreams
	known.DataID = opened.DataID
	known.Epoch = cmp.Or(opened.Epoch, known.Epoch)
	isSameOpening := opened.Epoch != 0 && opened.Confirmed != 0 && opened.Confirmed == known.Confirmed
	if !isSameOpening {
		known.Confirmed = s.revision // the owner deletes the copies of unfinished moves, which must then not commit
	}
	s.put(storePrefix+known.Store, known)
	return nil
}

// sharedStore returns the shared store that a stream would lie in on a server, or "". A store that has an owner is
// shared even for servers that lack it.
func (s *state) sharedStore(spec *Spec, server *ServerInfo) string {
	if spec.Store == "" && spec.Replicas > 1 && server.store(spec.Memory).Incarnation != 0 {
		return ""
	}
	if spec.Store == "" {
		return server.store(spec.Memory).Shared
	}
	if s.stores[spec.Store].Owner != "" || slices.Contains(server.SharedStores, spec.Store) {
		return spec.Store
	}
	return ""
}

// openOwner returns the owner of a shared store, if it is online and has opened the store. The last owner stays on
// record when no server can use the store, or has it in its configuration.
func (s *step) openOwner(store string) (*serverRecord, error) {
	owner := s.member(s.stores[store].Owner)
	hasStore := owner != nil && slices.Contains(owner.SharedStores, store)
	if !hasStore || !s.online(owner.Name) || s.stores[store].DataID == "" {
		return nil, fmt.Errorf("%w: no server has store %q open", ErrStoreUnavailable, store)
	}
	return owner, nil
}

// placeShared assigns a new stream to the owner of its shared store.
func (s *step) placeShared(a *Assignment, store string) error {
	owner, err := s.openOwner(store)
	if err != nil {
		return err
	}
	if s.stores[store].Offering {
		// A client that creates its stream whenever it connects would put an empty one in place of the stored one.
		return fmt.Errorf("%w: the streams in store %q are still joining the cluster", ErrStoreUnavailable, store)
	}
	a.SharedStore = store
	a.Members = []string{owner.Name}
	a.Cluster = owner.Cluster
	return nil
}
