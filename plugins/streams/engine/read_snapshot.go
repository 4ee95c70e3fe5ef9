package engine

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/cache"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxSnapshotAttempts is how often a lookup of every subject starts over because one was overwritten during the read.
// The limit keeps a flood of writes from blocking other gets. The last attempt omits such subjects.
const maxSnapshotAttempts = 8

// needsEverySubject reports whether a lookup begins a bounded snapshot of the present. Its later pages will not show
// the message that has replaced one of this page.
func (q *Lookup) needsEverySubject() bool {
	return q.Select == LatestOfEach && q.UpTo == 0 && q.Subjects > 0
}

// heldMessages has copies of a page's messages, so that the next attempt reads only what has changed.
type heldMessages struct {
	records    map[uint64]*storage.Record
	generation uint64 // of the reader
}

// holdUncommittedLocked limits held to seqs, and adds the uncommitted ones. It reports whether it has found them all.
func (r *reader) holdUncommittedLocked(seqs []uint64, held *heldMessages) bool {
	earlier := held.records
	if held.generation != r.generation {
		earlier = nil
	}
	*held = heldMessages{records: make(map[uint64]*storage.Record, len(seqs)), generation: r.generation}
	committed := r.stream.writer.queue.Committed().Last
	for i, seq := range seqs {
		record := earlier[seq]
		if record == nil && seq > committed {
			record = r.cloneUncommittedLocked(seqs[i : i+1])
			if record == nil {
				return false
			}
		}
		held.records[seq] = record
	}
	return true
}

// readBeforeCommit is read for ascending sequences, whose uncommitted messages are held. The caller waits for their
// commit afterwards, since more messages may be overwritten meanwhile.
func (r *reader) readBeforeCommit(ctx context.Context, seqs []uint64, held *heldMessages, f *storage.Frame) error {
	f.Reset()
	missing := slices.DeleteFunc(slices.Clone(seqs), func(seq uint64) bool { return held.records[seq] != nil })
	if len(missing) > 0 {
		if err := r.readTimed(ctx, missing, f); err != nil {
			return err
		}
	}
	var lastRead uint64
	for i := range f.Records {
		lastRead = f.Records[i].Seq
		held.records[lastRead] = new(cache.Clone(&f.Records[i]))
	}
	f.Records = f.Records[:0]
	for _, seq := range seqs {
		if f.More && seq > lastRead {
			break
		}
		if record := held.records[seq]; record != nil {
			f.Records = append(f.Records, *record)
		}
	}
	return nil
}
