package engine

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// step is what is decided at once: a batch of the store, and everybody who waits for it.
type step struct {
	stream   *Stream
	position uint64 // its place among the steps of the stream
	refused  error  // why the stream had stopped before the step was submitted; it changes nothing
	state    State  // of the stream, as of the step
	batches  []*Batch
	after    []func(error) // called when it is settled

	bytes      int              // of the records
	records    []storage.Record // messages to append
	removed    []storage.Range  // messages to remove, in the order of removal
	erase      bool             // what is removed is overwritten
	index      []byte           // for the log of the index
	cuts       []int            // where another record of it begins
	marked     []string         // bookmarks that have moved
	consumers  []byte           // for the log of consumers, see noteLocked
	checkpoint []byte           // for the log of checkpoints
	begins     bool             // that log
	thorough   bool             // messages are written there though they are few
	others     []storage.Op     // applied last
	deferred   bool             // nobody waits for it, unless awaited says so
	awaited    bool

	batch  storage.Batch
	deltas []storage.Record     // for the log of the index
	notes  [2][1]storage.Record // for the logs of consumers and of checkpoints
	done   func(error)          // finish
	lend   func(commit func())  // keeps what the store wants of a goroutine that is lent; called with the stream locked

	// Guarded by Stream.settling.mu.
	finished bool
	err      error
}

// openLocked is the step that everything decided until the next submitLocked belongs to.
func (s *Stream) openLocked() *step {
	if s.open == nil {
		st, ok := s.engine.steps.Get().(*step)
		if !ok {
			st = new(step)
			st.done = func(err error) { st.stream.finish(st, err) }
			st.lend = func(commit func()) { st.stream.commit = commit }
		}
		st.stream = s
		s.open = st
	}
	return s.open
}

// mostRetained is how much memory of one kind a step keeps for its next use.
const mostRetained = 64 << 10

// retire gives the memory of a step back.
func (st *step) retire() {
	e := st.stream.engine
	clear(st.batches)
	clear(st.after)
	clear(st.records)
	clear(st.deltas)
	clear(st.others)
	clear(st.batch.Ops)
	if cap(st.checkpoint) > mostRetained {
		st.checkpoint = nil
	}
	*st = step{
		batches: st.batches[:0], after: st.after[:0], records: st.records[:0], removed: st.removed[:0],
		index: st.index[:0], cuts: st.cuts[:0], deltas: st.deltas[:0], consumers: st.consumers[:0], checkpoint: st.checkpoint[:0], others: st.others[:0], batch: storage.Batch{Ops: st.batch.Ops[:0]}, done: st.done, lend: st.lend,
	}
	e.steps.Put(st)
}

const (
	fullBytes  = 32 << 20 // of records in a step, unless the store takes less
	fullRanges = 1 << 16  // of messages that it removes
)

// roomLocked is the open step, another one if it has as much to do as a store takes at once. Whoever decides many things that need not come
// true together asks for it each time.
func (s *Stream) roomLocked(bytes int) *step {
	if st := s.open; st != nil && s.stopped == nil && (st.bytes > 0 && st.bytes+bytes > s.full || len(st.removed) >= fullRanges) {
		s.submitLocked()
	}
	return s.openLocked()
}

// append has the step append a message.
func (st *step) append(r storage.Record) {
	st.records = append(st.records, r)
	st.bytes += r.Size()
}

// remove notes that a message goes.
func (st *step) remove(seq uint64) {
	if last := len(st.removed) - 1; last >= 0 && st.removed[last].Last+1 == seq {
		st.removed[last].Last = seq
		return
	}
	st.removed = append(st.removed, storage.Range{First: seq, Last: seq})
}

// sortRemoved makes the removals what a store takes: rising, and without overlap. What lies before a sequence goes by other means, unless it is to be
// overwritten.
func (st *step) sortRemoved(from uint64) {
	if !st.erase {
		st.removed = slices.DeleteFunc(st.removed, func(r storage.Range) bool { return r.Last < from })
	}
	slices.SortFunc(st.removed, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
}

// prepare makes the batch of all that the step is to do. Before it, the first message was another one.
func (st *step) prepare(before uint64, durability storage.Durability) {
	s, ops := st.stream, st.batch.Ops
	messages := s.id.log(messagesLog)
	if len(st.records) > 0 {
		ops = append(ops, storage.Op{Kind: storage.Append, Log: messages, Records: st.records, Compress: s.settings.Compress})
	}
	if len(st.removed) > 0 {
		ops = append(ops, storage.Op{Kind: storage.Remove, Log: messages, Ranges: st.removed, Erase: st.erase})
	}
	if st.state.First > before {
		ops = append(ops, storage.Op{Kind: storage.TruncateBefore, Log: messages, Seq: st.state.First})
	}
	if len(st.index) > 0 {
		ops = append(ops, storage.Op{Kind: storage.Append, Log: s.id.log(indexLog), Records: st.indexRecords()})
	}
	if len(st.consumers) > 0 {
		s.notes++
		ops = append(ops, note(&st.notes[0], s.id.log(consumersLog), s.notes, st.consumers))
	}
	if st.begins {
		ops = append(ops, storage.Op{Kind: storage.Create, Log: s.id.log(checkpointLog), Label: s.name.label(checkpointLog)})
	}
	if len(st.checkpoint) > 0 {
		ops = append(ops, note(&st.notes[1], s.id.log(checkpointLog), s.checkpoints.last, st.checkpoint))
	}
	ops = append(ops, st.others...)
	st.batch = storage.Batch{Durability: durability, Ops: ops}
}

// indexRecords are the records for the log of the index.
func (st *step) indexRecords() []storage.Record {
	start := 0
	for _, end := range append(st.cuts, len(st.index)) {
		if end > start {
			st.stream.deltas++
			st.deltas = append(st.deltas, storage.Record{Seq: st.stream.deltas, Payload: st.index[start:end]})
		}
		start = end
	}
	return st.deltas
}

// note is the operation that appends one record to a log.
func note(r *[1]storage.Record, log storage.LogID, seq uint64, written []byte) storage.Op {
	r[0] = storage.Record{Seq: seq, Payload: written}
	return storage.Op{Kind: storage.Append, Log: log, Records: r[:]}
}
