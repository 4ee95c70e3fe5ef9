package consensus

import (
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// A replica that is started on an old copy of its store looks intact, but lacks entries that it has confirmed. Only the
// other replicas can tell. So the leader records the last committed entry that each member has confirmed, shares that
// list with its followers, and all store it in their positions. A member whose log ends before its own confirmation
// has been rolled back. The list lags behind, so a member that passes this test is still on probation.

// entryID names a log entry.
type entryID struct{ term, index uint64 }

// before orders entries as an election does.
func (a entryID) before(b entryID) bool {
	return a.term < b.term || a.term == b.term && a.index < b.index
}

// confirmation is a committed entry that a member has reported durable. Its log can never end before that entry.
type confirmation struct {
	Member
	entry entryID
}

// confirmations has at most one element for each member. It is immutable.
type confirmations []confirmation

// of returns the zero entryID for a member that is not listed.
func (list confirmations) of(m Member) entryID {
	if i := slices.IndexFunc(list, func(c confirmation) bool { return c.Member == m }); i >= 0 {
		return list[i].entry
	}
	return entryID{}
}

// raised returns a list of the given members, each with the later one of its listed entry and that of latest.
func (list confirmations) raised(members membership, latest func(Member) entryID) confirmations {
	next := make(confirmations, 0, len(members.list))
	for _, m := range members.list {
		entry := list.of(m.Member)
		if other := latest(m.Member); entry.before(other) {
			entry = other
		}
		if entry != (entryID{}) {
			next = append(next, confirmation{m.Member, entry})
		}
	}
	return next
}

func (e encoder) confirmations(list confirmations) encoder {
	e = e.uint(uint64(len(list)))
	for _, c := range list {
		e = e.string(c.Server).fixed(c.Incarnation).uint(c.entry.term).uint(c.entry.index)
	}
	return e
}

func (d *decoder) confirmations() (list confirmations) {
	for range d.count(11) {
		list = append(list, confirmation{Member{d.string(), d.fixed()}, entryID{d.uint(), d.uint()}})
	}
	return list
}

// recordConfirmationsLocked updates a leader's position from the progress of its followers. All entries up to committed
// are committed. The caller holds Group.mu.
func (g *Group) recordConfirmationsLocked(p *proposer, committed uint64) {
	in, at := p.instance, &g.position
	at.confirmed = at.confirmed.raised(at.members, func(m Member) entryID {
		durable := g.stored.Load()
		if m != in.self {
			progress := in.progressOf(m)
			durable = progress.match
			if progress.term != p.term {
				return entryID{}
			}
		}
		if durable < p.leaderEpoch { // the entry may be of an earlier term
			return entryID{}
		}
		return entryID{p.term, min(durable, committed)}
	})
}

// confirmations returns what this replica knows of all members.
func (g *Group) confirmations() confirmations {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.proposer != nil {
		g.recordConfirmationsLocked(g.proposer, g.position.index)
	}
	return g.position.confirmed
}

// learnConfirmations merges another replica's list into the position, which is stored with the next entry.
func (in *instance) learnConfirmations(list confirmations) {
	g := in.group
	g.mu.Lock()
	defer g.mu.Unlock()
	g.position.confirmed = g.position.confirmed.raised(g.position.members, list.of)
	own := confirmation{in.self, list.of(in.self)}
	index, term := in.disk.log.lastEntry(&g.position)
	if (entryID{term, index}).before(own.entry) && in.ctx.Err() == nil { // a stopped instance's log may be being reset
		g.missing = own
		g.poke()
	}
}

// superviseRollback makes a replica that was rolled back a new member, which votes again only after it has caught up.
func (s *supervisor) superviseRollback() {
	s.mu.Lock()
	missing := s.missing
	s.mu.Unlock()
	d := s.disk.Load()
	if missing.Member != (Member{s.node.server, d.vote.get().incarnation}) {
		return
	}
	s.logger.Error("Replica lacks entries that it had confirmed; its store is an old copy, so it rejoins",
		"confirmed_index", missing.entry.index)
	s.rejoin(recovery.RolledBack)
}
