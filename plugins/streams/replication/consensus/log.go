package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/storage"
)

// entryOverhead is what an entry counts for besides its data.
const entryOverhead = 128

// raftLog is the library's LogStore. A record has the entry's index as sequence, its term as time and its kind as
// subject.
//
// The library never waits for a read: GetLog answers from a table in memory, and leaves out the data of commands that
// are no longer cached. Callers load that data with fill. Write errors are not reported either; see voteStore.
type raftLog struct {
	id      storage.LogID
	writer  *writer
	budget  *logBudget
	cached  budget.Share // the durable entries that have their data in memory, as of the last trim
	changed *signal      // notified when entries are appended or become durable

	batchBytes int  // see GroupOptions.BatchBytes
	unsynced   bool // see GroupOptions.Unsynced

	mu          sync.Mutex
	first       uint64       // index of slots[0]; everything before it is applied
	slots       []logSlot    //
	start       int64        // the offset at which slots[0] begins
	cachedFrom  uint64       // commands before this index have no data in memory
	durable     uint64       //
	promised    uint64       // like durable, but only by writes of this store epoch
	erased      uint64       // the store has been told to erase all entries before this index
	memberships []membership // an applied one, then all later ones
	waiters     []durableWaiter
}

type logSlot struct {
	term uint64
	end  int64 // the sum of the sizes of all entries up to this one
	data []byte
	kind raft.LogType
	sum  uint32 // see checksumOf
}

type durableWaiter struct {
	index uint64
	run   func()
}

func (l *raftLog) lastLocked() uint64 { return l.first + uint64(len(l.slots)) - 1 }

// offsetLocked returns the sum of the sizes of all entries before index, which is at most the last plus one.
func (l *raftLog) offsetLocked(index uint64) int64 {
	if index <= l.first {
		return l.start
	}
	return l.slots[index-l.first-1].end
}

// bytesFromLocked returns the size of the entries from index on.
func (l *raftLog) bytesFromLocked(index uint64) int64 {
	return l.offsetLocked(l.lastLocked()+1) - l.offsetLocked(index)
}

// bytesAfter returns the size of the entries after index.
func (l *raftLog) bytesAfter(index uint64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytesFromLocked(min(index, l.lastLocked()) + 1)
}

// extent returns the range and size of the log. If it is empty, last is the applied index and first is one more.
func (l *raftLog) extent() (first, last uint64, bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.first, l.lastLocked(), l.bytesFromLocked(l.first)
}

// lastEntry returns the index and term of the last entry, or of the position if the log is empty.
func (l *raftLog) lastEntry(at *position) (index, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.slots) == 0 {
		return at.index, at.term
	}
	return l.lastLocked(), l.slots[len(l.slots)-1].term
}

// checksum returns that of an entry, and whether the log has the entry.
func (l *raftLog) checksum(e entryID) (sum uint32, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.index < l.first || e.index > l.lastLocked() || l.slots[e.index-l.first].term != e.term {
		return 0, false
	}
	return l.slots[e.index-l.first].sum, true
}

func (l *raftLog) durableIndex() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.durable
}

func (l *raftLog) promisedIndex() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.promised
}

// latest returns the newest membership, committed or not.
func (l *raftLog) latest() membership {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.memberships[len(l.memberships)-1]
}

// FirstIndex returns 0 for an empty log.
func (l *raftLog) FirstIndex() (uint64, error) {
	if first, last, _ := l.extent(); first <= last {
		return first, nil
	}
	return 0, nil
}

// LastIndex returns 0 for an empty log.
func (l *raftLog) LastIndex() (uint64, error) {
	if first, last, _ := l.extent(); first <= last {
		return last, nil
	}
	return 0, nil
}

// GetLog returns an entry, possibly without its data.
func (l *raftLog) GetLog(index uint64, e *raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index < l.first || index > l.lastLocked() {
		return raft.ErrLogNotFound
	}
	s := &l.slots[index-l.first]
	*e = raft.Log{Index: index, Term: s.term, Type: s.kind, Data: s.data}
	return nil
}

// StoreLog appends one entry.
func (l *raftLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs appends entries. It does not wait for the disk if all are commands, so the syncs of leader and followers
// overlap. Three gates make that safe: whenDurable, the cap on the commit index in appendFrame, and the writer's order.
func (l *raftLog) StoreLogs(entries []*raft.Log) error {
	op, err := l.add(entries)
	if err != nil {
		l.writer.fail(err)
		return err
	}
	last := entries[len(entries)-1].Index
	l.writer.enqueue(storage.Durable, []storage.Op{l.enqueueExcess(op)}, func(err error) {
		if err == nil {
			l.setDurable(last)
		}
	})
	l.changed.notify()
	if slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type != raft.LogCommand }) {
		_ = l.writer.writeAndWait()
	} else if !l.writesWithSteps(entries) {
		l.writer.send()
	}
	return nil
}

// smallEntry is the size in bytes below which an entry costs less than the write that carries it.
const smallEntry = 4 << 10

// writesWithSteps reports whether commands stay queued until the group's next write, which is normally that of their
// steps, or until the next tick. That saves a leader one write where there is no sync to overlap with the round trip.
// Only a leader's own entries have an AppendedAt.
func (l *raftLog) writesWithSteps(entries []*raft.Log) bool {
	return l.unsynced && len(entries) == 1 && len(entries[0].Data) < smallEntry && !entries[0].AppendedAt.IsZero()
}

// enqueueExcess writes the first records of an append until the rest fits one batch, and returns that rest.
func (l *raftLog) enqueueExcess(op storage.Op) storage.Op {
	for n, size := 0, 0; l.batchBytes > 0 && n < len(op.Records); n++ {
		size += op.Records[n].Size()
		if size > l.batchBytes && n > 0 {
			part := op
			part.Records = op.Records[:n]
			op.Records = op.Records[n:]
			l.writer.enqueue(storage.Deferred, []storage.Op{part}, nil)
			n = 0
			size = op.Records[0].Size()
		}
	}
	return op
}

// add appends entries to the table, and returns the operation that stores them.
func (l *raftLog) add(entries []*raft.Log) (storage.Op, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if entries[0].Index != l.lastLocked()+1 {
		return storage.Op{}, fmt.Errorf("entry %d does not follow entry %d", entries[0].Index, l.lastLocked())
	}
	records, kinds := make([]storage.Record, len(entries)), make([]byte, len(entries))
	for i, e := range entries {
		records[i] = storage.Record{Seq: e.Index, Time: int64(e.Term), Subject: kinds[i : i+1]}
		kinds[i], records[i].Payload = exportEntry(e)
		l.addLocked(e)
	}
	return storage.Op{Kind: storage.Append, Log: l.id, Records: records}, nil
}

func (l *raftLog) addLocked(e *raft.Log) {
	size := int64(len(e.Data) + entryOverhead)
	l.slots = append(l.slots, logSlot{e.Term, l.offsetLocked(e.Index) + size, e.Data, e.Type, checksumOf(e)})
	l.budget.used.Add(size)
	if e.Type == raft.LogConfiguration && e.Index > l.memberships[0].index {
		l.memberships = append(l.memberships, membershipOf(e))
	}
}

func (l *raftLog) setDurable(index uint64) {
	l.mu.Lock()
	index = min(index, l.lastLocked()) // a write that hung may end after the table was cut
	l.durable = index
	l.promised = index
	n := 0
	for n < len(l.waiters) && l.waiters[n].index <= index {
		n++
	}
	ready := l.waiters[:n]
	l.waiters = l.waiters[n:]
	l.mu.Unlock()
	for i := range ready {
		ready[i].run()
		ready[i].run = nil
	}
	l.changed.notify()
}

// whenDurable calls run once the log is durable up to index; never, if the store fails.
func (l *raftLog) whenDurable(index uint64, run func()) {
	l.mu.Lock()
	index = min(index, l.lastLocked())
	if index > l.durable {
		l.waiters = append(l.waiters, durableWaiter{index, run})
		l.mu.Unlock()
		return
	}
	l.mu.Unlock()
	run()
}

// DeleteRange removes a suffix that conflicts with the leader's log. The library deletes nothing else, because it
// takes no snapshots.
func (l *raftLog) DeleteRange(from, _ uint64) error {
	_ = l.writer.writeAndWait(storage.Op{Kind: storage.TruncateAfter, Log: l.id, Seq: from - 1})
	l.mu.Lock()
	defer l.mu.Unlock()
	if from < l.first {
		return fmt.Errorf("entry %d is applied and cannot be replaced", from)
	}
	l.budget.used.Add(-l.bytesFromLocked(from))
	clear(l.slots[from-l.first:])
	l.slots = l.slots[:from-l.first]
	l.durable = min(l.durable, from-1)
	l.promised = min(l.promised, from-1)
	l.cachedFrom = min(l.cachedFrom, from)
	for n := len(l.memberships); n > 1 && l.memberships[n-1].index >= from; n-- {
		l.memberships = l.memberships[:n-1]
	}
	return nil
}

// reset empties the table, so that the log continues after the position.
func (l *raftLog) reset(at *position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.budget.used.Add(-l.bytesFromLocked(l.first))
	l.cached.Set(0)
	l.first = at.index + 1
	l.slots = nil
	l.start = 0
	l.waiters = nil
	l.promised = 0
	l.cachedFrom = l.first
	l.durable = at.index
	l.erased = 0
	l.memberships = []membership{at.members}
}

// errEntryGone reports that an entry was trimmed or replaced after GetLog returned it.
var errEntryGone = errors.New("entry is no longer in the log")

// fill returns a prefix of consecutive entries, at least one and about maxBytes, with the data that GetLog left out.
// A read error stops the replica.
func (l *raftLog) fill(ctx context.Context, entries []*raft.Log, maxBytes int64) ([]*raft.Log, error) {
	entries, missing := l.prefix(entries, maxBytes)
	if missing == (storage.Range{}) {
		return entries, nil
	}
	rest := entries
	err := storage.EachRecord(ctx, l.writer.store, l.id, missing, func(page []storage.Record) error {
		for i := range page {
			r := &page[i]
			for len(rest) > 0 && rest[0].Index < r.Seq {
				rest = rest[1:]
			}
			if len(rest) > 0 && rest[0].Index == r.Seq && rest[0].Term == uint64(r.Time) && lacksData(rest[0]) {
				rest[0].Data = slices.Clone(r.Payload)
			}
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		l.writer.fail(fmt.Errorf("reading the Raft log: %w", err))
	}
	if err == nil && slices.ContainsFunc(entries, lacksData) {
		err = errEntryGone
	}
	return entries, err
}

func lacksData(e *raft.Log) bool { return e.Type == raft.LogCommand && e.Data == nil }

// lengthen adds the next entries to those of an append in a leader's term. Without that, a follower would get at most
// pipelineWindow times offeredEntries in a round trip, and a distant one would fall behind a busy group for good.
func (l *raftLog) lengthen(entries []*raft.Log, term uint64) []*raft.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	first, last := entries[0], entries[len(entries)-1]
	if first.Index < l.first || last.Index > l.lastLocked() || l.slots[last.Index-l.first].term != last.Term {
		return entries
	}
	if l.slots[len(l.slots)-1].term != term { // the log is no longer this leader's
		return entries
	}
	end, maxOffset := min(l.lastLocked(), first.Index+appendEntries-1), l.offsetLocked(first.Index)+appendBytes
	for index := last.Index + 1; index <= end && l.offsetLocked(index) < maxOffset; index++ {
		s := &l.slots[index-l.first]
		entries = append(entries, &raft.Log{Index: index, Term: s.term, Type: s.kind, Data: s.data})
	}
	return entries
}

// prefixSize returns about how many bytes an append takes of some entries.
func (l *raftLog) prefixSize(entries []*raft.Log) int {
	entries, _ = l.prefix(entries, appendBytes)
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.lastLocked() + 1
	size := l.offsetLocked(min(entries[len(entries)-1].Index+1, end)) - l.offsetLocked(min(entries[0].Index, end))
	return int(max(size, entryOverhead))
}

// prefix cuts entries at about maxBytes, and returns the range of those among the rest that lack their data.
func (l *raftLog) prefix(entries []*raft.Log, maxBytes int64) (_ []*raft.Log, missing storage.Range) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, e := range entries {
		size := int64(len(e.Data))
		if lacksData(e) {
			if e.Index <= l.lastLocked() {
				size = l.offsetLocked(e.Index+1) - l.offsetLocked(e.Index)
			}
			missing.Last = e.Index
			if missing.First == 0 {
				missing.First = e.Index
			}
		}
		maxBytes -= size
		if maxBytes <= 0 {
			return entries[:i+1], missing
		}
	}
	return entries, missing
}
