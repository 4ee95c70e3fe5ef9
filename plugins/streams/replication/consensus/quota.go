package consensus

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// ErrNoRoom means that a follower takes no entries, because the leader's state would exceed its server's quota.
var ErrNoRoom = errors.New("replica has reached its server's storage limit, or its disk is nearly full")

// Quota is how a replica stands with its server's storage limit. The machine enforces the limit while it leads.
//
// A follower is full if the leader's state would not fit. It then refuses entries and does not catch up, as with a full
// disk, until there is room or the leader's state has shrunk. If the group has no majority without its full followers,
// [Group.Full] tells the leader's machine to stop growing. They then take what is under way, within their overdraft, so
// that steps which free space can still be committed.
type Quota struct {
	Size      int64 // of the machine's state; on a leader, including what is not committed
	Free      int64 // of the server's limit; negative if the server is over it
	Overdraft int64
	// Reserve, unless it is 0, is for a state whose older parts leave the server, and which may therefore be larger
	// than the limit. If the leader's state does not fit, the follower still takes entries that leave this much of
	// Free.
	Reserve int64
	// Pacer must be set with Reserve.
	Pacer Pacer
}

// Pacer lets a follower take entries as fast as older parts of its state leave the server.
type Pacer interface {
	// Admit reports whether so many more bytes may be taken now. If not, it has room made for them. It must not block.
	Admit(bytes int64) bool
}

// noRoomLogInterval is the shortest time between two log lines about a full replica.
const noRoomLogInterval = time.Minute

// pacingTimeout is how long a follower waits for its Pacer before it counts as full. The room may never come, and
// without the overdraft its group could then commit nothing, not even a step that frees space.
const pacingTimeout = time.Second

// Full reports whether this replica leads, and has no majority without followers that are full.
func (g *Group) Full() bool {
	in := g.instance.Load()
	return in != nil && in.majorityFull.Load()
}

// FollowersWithRoom returns the servers of the other voters that answer this leader and are not full.
func (g *Group) FollowersWithRoom() (servers []string) {
	in := g.instance.Load()
	if in == nil {
		return nil
	}
	for _, m := range in.disk.log.latest().list {
		if !m.voter || m.Member == in.self {
			continue
		}
		if p := in.progressOf(m.Member); !p.full && !p.contact.IsZero() && p.failingSince.IsZero() {
			servers = append(servers, m.Server)
		}
	}
	return servers
}

// offerSize adds to a leader's request what a follower needs to check its quota.
func (in *instance) offerSize(f *frame) {
	if quota := in.group.options.Quota; quota != nil {
		in.updateMajorityFull()
		f.stateSize = uint64(max(quota().Size, 0))
		f.full = in.majorityFull.Load()
	}
}

func (in *instance) updateMajorityFull() {
	members, anyFull := in.disk.log.latest(), false
	hasRoom := members.hasQuorum(func(m Member) bool {
		if m == in.self {
			return true
		}
		p := in.progressOf(m)
		anyFull = anyFull || p.full
		return !p.full && p.failingSince.IsZero()
	})
	isFull := anyFull && !hasRoom && in.raft().State() == raft.Leader
	wasFull := in.majorityFull.Swap(isFull)
	if isFull && !wasFull {
		in.group.poke() // for askFullFollowers
	}
}

// hasRoomFor checks a leader's request against the quota. If there is no room, it answers the request.
func (in *instance) hasRoomFor(r request, f *frame) bool {
	g := in.group
	if g.options.Quota == nil || f.term < in.raft().CurrentTerm() {
		return true
	}
	quota := g.options.Quota()
	growth := int64(f.stateSize) - quota.Size
	keepsReserve := quota.Reserve > 0 && quota.Reserve <= quota.Free
	in.full.Store(growth > quota.Free && (!keepsReserve || in.pacingTimedOut()))
	if f.full {
		growth -= max(quota.Overdraft, 0)
	}
	exceeds := int64(f.stateSize) > quota.Size && growth > quota.Free
	in.exceedsQuota.Store(exceeds)
	refuse := exceeds && !keepsReserve
	if in.refusing.Swap(refuse) != refuse {
		g.poke()
	}
	if exceeds && keepsReserve && len(f.entries) > 0 {
		// The entries wait until older parts have left. A copy that is under way goes on.
		refuse = !quota.Pacer.Admit(in.unappliedBytes() + int64(f.size()))
	}
	if len(f.entries) > 0 {
		in.notePacing(refuse && keepsReserve)
	}
	if refuse {
		in.answer(r, &frame{outcome: noRoom})
	}
	return !refuse
}

func (in *instance) notePacing(isHeldBack bool) {
	if isHeldBack {
		in.pacedSince.CompareAndSwap(nil, new(time.Now()))
	} else {
		in.pacedSince.Store(nil)
	}
}

func (in *instance) pacingTimedOut() bool {
	since := in.pacedSince.Load()
	return since != nil && time.Since(*since) > pacingTimeout
}

// unappliedBytes returns the size of the entries that a follower has accepted, and that its quota does not count yet.
func (in *instance) unappliedBytes() (bytes int64) {
	in.mu.Lock()
	for _, r := range in.unread {
		bytes += r.size
	}
	in.mu.Unlock()
	at := in.group.currentPosition()
	if at.incomplete() {
		return bytes // the copy brings what the log has, and is counted
	}
	return bytes + in.disk.log.bytesAfter(at.index)
}

// ExceedsQuota reports whether the leader's state fits only if older parts of it leave this follower's server.
func (g *Group) ExceedsQuota() bool {
	in := g.instance.Load()
	return in != nil && in.exceedsQuota.Load()
}

// outOfRoom reports whether the replica is a follower that refuses entries.
func (in *instance) outOfRoom() bool { return in.refusing.Load() && in.raft().State() != raft.Leader }

// superviseQuota ends the copy of a state that no longer fits, and logs why the replica has stopped.
func (s *supervisor) superviseQuota() {
	if in := s.instance.Load(); in == nil || !in.outOfRoom() {
		return
	}
	s.cancelCatchUp()
	if time.Since(s.noRoomLogged) > noRoomLogInterval {
		s.noRoomLogged = time.Now()
		s.logger.Error("Replica has stopped and will resume when there is room", "error", ErrNoRoom)
	}
}

// askFullFollowers has a leader that refuses messages for its followers ask them at each tick whether they have room
// again. Otherwise it would learn that only with the next heartbeat, seconds later.
func (s *supervisor) askFullFollowers(in *instance) (needsTick bool) {
	if !in.majorityFull.Load() || in.raft().State() != raft.Leader {
		return false
	}
	if time.Since(s.roomAsked) < tickInterval { // each answer wakes the supervisor
		return true
	}
	s.roomAsked = time.Now()
	for _, m := range in.disk.log.latest().list {
		if m.Member != in.self && in.progressOf(m.Member).full {
			in.nudge(m.Server)
		}
	}
	return true
}
