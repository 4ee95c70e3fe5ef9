package consensus

import (
	"cmp"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// Raft takes two entries with the same index and term for equal, and never takes back one that is applied. If servers
// are restored while all that know better are down, neither holds. A follower would then skip the leader's entries,
// and with them the machine's own comparisons, and still look current. So it tests what the leader says against what it
// has applied.

// appliedStep names how far a replica has applied: the entry, and the last step up to it.
type appliedStep struct{ index, leaderEpoch, number uint64 }

func (p *position) appliedStep() appliedStep { return appliedStep{p.index, p.leaderEpoch, p.number} }

// precedes reports whether a is an earlier step than b.
func (a appliedStep) precedes(b appliedStep) bool {
	return a.leaderEpoch < b.leaderEpoch || a.leaderEpoch == b.leaderEpoch && a.number < b.number
}

// contradicts reports whether a and b cannot be states of one history.
func (a appliedStep) contradicts(b appliedStep) bool {
	return a.hasPassedBy(b) || b.hasPassedBy(a)
}

// hasPassedBy reports whether a lacks the last step of b, although it has applied the entry of that step, or the one
// that began its epoch.
func (a appliedStep) hasPassedBy(b appliedStep) bool {
	missedEpoch := a.leaderEpoch < b.leaderEpoch && b.leaderEpoch <= a.index
	return missedEpoch || b.index <= a.index && a.precedes(b)
}

// leaderState is the body of a heartbeat.
type leaderState struct {
	applied appliedStep
	last    uint64 // the end of its log
}

func (s leaderState) encode() []byte {
	e := encoder(nil).byte(format).uint(s.applied.index)
	return e.uint(s.applied.leaderEpoch).uint(s.applied.number).uint(s.last)
}

func decodeLeaderState(data []byte) (leaderState, error) {
	d := newDecoder(data)
	s := leaderState{appliedStep{d.uint(), d.uint(), d.uint()}, d.uint()}
	return s, d.err // a later version may append fields
}

func (in *instance) leaderState() leaderState {
	at := in.group.currentPosition()
	_, last, _ := in.disk.log.extent()
	return leaderState{at.appliedStep(), last}
}

// heartbeat is what a follower remembers of the last heartbeat.
type heartbeat struct {
	term       uint64
	leader     appliedStep
	ownApplied uint64
}

// checkHistory reports whether an append agrees with what the replica has applied. If not, the replica must rejoin,
// and takes no more entries.
func (in *instance) checkHistory(f *frame) bool {
	at := in.group.currentPosition()
	if at.index == 0 || f.term < in.raft().CurrentTerm() { // a deposed leader may have entries that were replaced
		return true
	}
	found := ""
	if !f.isHeartbeat() {
		found = cmp.Or(checkTerms(f, &at), in.checkContent(f))
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if f.isHeartbeat() {
		found = in.checkHeartbeatLocked(f, &at)
	}
	return in.noteContradictionLocked(found)
}

// checkSource is checkHistory for the description of a replica that this one is about to copy.
func (in *instance) checkSource(answer *frame) bool {
	at := in.group.currentPosition()
	source, err := decodePosition(answer.position)
	found := ""
	if err == nil && at.index > 0 && at.appliedStep().contradicts(source.appliedStep()) {
		found = fmt.Sprintf("the source has applied %+v, and this replica %+v", source.appliedStep(), at.appliedStep())
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.noteContradictionLocked(found)
}

// noteContradictionLocked records a contradiction, unless it is "", and reports whether none is known.
func (in *instance) noteContradictionLocked(found string) bool {
	in.contradiction = cmp.Or(in.contradiction, found)
	if in.contradiction != "" {
		in.group.poke()
	}
	return in.contradiction == ""
}

// checkTerms returns how an append contradicts a position, or "". Terms never fall along a log.
func checkTerms(f *frame, at *position) string {
	for i := 0; i <= len(f.entries); i++ {
		e := entryID{f.logTerm, f.index}
		if i > 0 {
			e = entryID{f.entries[i-1].Term, f.entries[i-1].Index}
		}
		if e.index > 0 && (e.index <= at.index && e.term > at.term || e.index >= at.index && e.term < at.term) {
			return fmt.Sprintf("the leader's entry %d has term %d, and the applied entry %d has term %d",
				e.index, e.term, at.index, at.term)
		}
	}
	return ""
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksumOf returns the checksum of a command's data, or 0 for another entry.
func checksumOf(e *raft.Log) uint32 {
	if e.Type != raft.LogCommand {
		return 0
	}
	return crc32.Checksum(e.Data, castagnoli)
}

// checkContent returns which entry of an append differs from the one with the same index and term here, or "". The
// body, if there is one, has the checksum of the entry before them.
func (in *instance) checkContent(f *frame) string {
	const differs = "the leader's entry %d has the same term and other content"
	if len(f.body) > 0 {
		d := newDecoder(f.body)
		sum := d.uint()
		if own, ok := in.disk.log.checksum(entryID{f.logTerm, f.index}); ok && d.err == nil && uint64(own) != sum {
			return fmt.Sprintf(differs, f.index)
		}
	}
	_, last, _ := in.disk.log.extent()
	for _, e := range f.entries {
		if e.Index > last {
			break
		}
		if own, ok := in.disk.log.checksum(entryID{e.Term, e.Index}); ok && own != checksumOf(e) {
			return fmt.Sprintf(differs, e.Index)
		}
	}
	return ""
}

// checkHeartbeatLocked returns how a heartbeat contradicts a position, or "". A busy follower is always behind the
// latest heartbeat, and a heartbeat may be overtaken by entries, so each side is also compared with the other's state
// at the one before.
func (in *instance) checkHeartbeatLocked(f *frame, at *position) string {
	leader, err := decodeLeaderState(f.body)
	if err != nil {
		return ""
	}
	own, previous := at.appliedStep(), in.lastHeartbeat
	in.lastHeartbeat = heartbeat{f.term, leader.applied, at.index}
	if previous.term != f.term {
		previous = heartbeat{leader: leader.applied}
	}
	for _, other := range [...]appliedStep{leader.applied, previous.leader} {
		if own.contradicts(other) {
			return fmt.Sprintf("the leader has applied %+v, and this replica %+v", other, own)
		}
	}
	if previous.ownApplied > leader.last {
		return fmt.Sprintf("the leader's log ends at %d, and %d is applied here", leader.last, previous.ownApplied)
	}
	return ""
}

// superviseHistory makes a replica whose history contradicts its leader's a new member.
func (s *supervisor) superviseHistory() {
	in := s.instance.Load()
	if in == nil {
		return
	}
	in.mu.Lock()
	contradiction := in.contradiction
	in.mu.Unlock()
	if contradiction == "" {
		return
	}
	s.logger.Error("Replica has another history than its leader; it rejoins", "reason", contradiction)
	s.rejoin(recovery.HistoryLost)
}
