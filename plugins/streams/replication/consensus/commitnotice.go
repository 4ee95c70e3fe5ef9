package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// The leader sends a new commit index at once to followers that serve reads, because their reads wait for it. Other
// followers receive it less often and apply several entries together, which saves writes and wake-ups.

const (
	// commitInterval is how often the entries for a follower without reads carry a new commit index.
	commitInterval = 2 * time.Millisecond
	// readingEntries is for how many entries after a read a follower says that it serves reads.
	readingEntries = 256
)

// noteRead records a read that needs the entries up to last.
func (g *Group) noteRead(last uint64) { g.readingUntil.Store(last + readingEntries) }

// reading reports whether a replica that has applied so much has served a read lately, or always counts as reading.
func (g *Group) reading(applied uint64) bool {
	return g.options.AlwaysReading || applied < g.readingUntil.Load()
}

// paceCommit lowers the commit index of an append to the last one sent, unless a new one is due. An empty append
// follows within twice commitTimeout, and always has the new one.
func (p *pipeline) paceCommit(f *frame, now time.Time) {
	if len(f.entries) > 0 && now.Sub(p.toldAt) < commitInterval && !p.instance.progressOf(p.to).reading {
		f.commit = min(f.commit, p.told)
		return
	}
	p.toldAt = now
}

// tellReaders sends the commit of the leader's last entry to the followers that serve reads. The notice is an empty
// append that needs no answer, so it does not wait for the library's commitTimeout.
func (in *instance) tellReaders(committed entryID) {
	readers := in.readers(committed)
	if len(readers) == 0 {
		return
	}
	_, last, _ := in.disk.log.extent()
	if last != committed.index {
		return // the readers wait for a later entry
	}
	req := &raft.AppendEntriesRequest{
		Term: committed.term, PrevLogEntry: committed.index, PrevLogTerm: committed.term,
		LeaderCommitIndex: committed.index,
	}
	for _, m := range readers {
		if !in.replicatesTo(m, committed.term) {
			continue
		}
		f, err := in.appendFrame(m, req)
		if err == nil && in.group.stamp(in.disk, f) {
			f.to = m.Incarnation
			in.group.node.send(m.Server, f)
		}
	}
}

// readers returns the followers that serve reads and are close to an entry. That limits the notices on their way to a
// follower that has stopped answering.
func (in *instance) readers(e entryID) (members []Member) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for m, p := range in.followers {
		if p.reading && p.term == e.term && p.current(e.index) {
			members = append(members, m)
		}
	}
	return members
}
