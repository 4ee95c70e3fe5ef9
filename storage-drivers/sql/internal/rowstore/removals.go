package rowstore

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// A batch deletes only so many rows itself, since all other batches wait for it. Beyond that it writes the ranges to
// the table "removals" and hides them from readers, and their rows are deleted in the background.
//
// A log's count and bytes include its hidden rows until they are deleted, as counting them would take too long as well.
// A log that loses all its records gets a new number instead: the rows of the old number belong to no log.

// Work is counted in rows. A row of workBytes counts double, and a statement as statementWork rows.
const (
	workBytes     = 2 << 10
	statementWork = 16
	// groupWork is what one transaction may delete, besides twice what it inserts: tens of milliseconds.
	groupWork = 4096
)

// taskRanges is how many ranges one row of the table "removals" has at most.
const taskRanges = 1024

var removalColumns = []string{"log", "no", "ranges", "sum"}

// everything is the range of all valid sequences.
var everything = storage.Range{First: 1, Last: storage.MaxSequence}

func work(rows, bytes uint64) int64 { return int64(min(rows+bytes/workBytes, 1<<50)) }

// affords reports whether the transaction's budget allows more work, and charges it if so.
func (g *group) affords(work int64) bool {
	if work > g.allowance {
		return false
	}
	g.allowance -= work
	return true
}

// task is a row of the table "removals": ranges of a log whose rows are still to be deleted.
type task struct {
	log, no int64
	ranges  ranges
}

// sum is the checksum of a task's row. Without it, damage to the row could delete records that are acknowledged.
func (t *task) sum(encoded []byte) int64 {
	sum := crc32.Checksum(binary.LittleEndian.AppendUint64(nil, uint64(t.log)), castagnoli)
	return int64(crc32.Update(sum, castagnoli, encoded))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// readTasks runs a statement that selects tasks.
func (s *Store) readTasks(ctx context.Context, from *statements, text string, args ...any) ([]task, error) {
	rows, err := from.query(ctx, text, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var tasks []task
	for rows.Next() {
		var t task
		var encoded []byte
		var sum int64
		if err := rows.Scan(&t.log, &t.no, &encoded, &sum); err != nil {
			return nil, err
		}
		t.ranges, err = decodeRanges(encoded)
		if err != nil || sum != t.sum(encoded) {
			return nil, &storage.DamageError{
				Where: fmt.Sprintf("table %sremovals, log = %d and no = %d", s.config.Prefix, t.log, t.no),
				Why:   "the row does not match its checksum; deleting it brings removed records back"}
		}
		tasks = append(tasks, t)
	}
	return tasks, rows.Err()
}

// hiddenBy returns the ranges that tasks hide, by log number.
func hiddenBy(tasks []task) map[int64]ranges {
	hidden := make(map[int64]ranges)
	for _, t := range tasks {
		hidden[t.log] = append(hidden[t.log], t.ranges...)
	}
	for no, list := range hidden {
		hidden[no] = ranges(nil).Union(list)
	}
	return hidden
}

// schedule writes tasks for the rows of a log's number.
func (g *group) schedule(ctx context.Context, log int64, list ranges) error {
	parts := slices.Collect(slices.Chunk(list, taskRanges))
	first := g.next
	g.next += int64(len(parts))
	g.scheduled = g.scheduled || len(parts) > 0
	return g.store.texts.insertTasks.insert(ctx, g.writer, len(parts), func(i int, into []any) []any {
		t, encoded := task{log: log, no: first + int64(i)}, encodeRanges(parts[i])
		return append(into, t.log, t.no, encoded, t.sum(encoded))
	}, nil)
}

// postpone hides ranges of a log, and leaves their rows to the background.
func (g *group) postpone(ctx context.Context, log *logRow, list ranges) error {
	if len(list) == 0 {
		return nil
	}
	log.hidden = log.hidden.Union(list)
	if log.hidden.Contains(log.first) {
		g.stale[log.id] = log
	}
	return g.schedule(ctx, log.no, list)
}

// empty removes all records of a log. Its first and last sequence are left to the caller.
func (g *group) empty(ctx context.Context, log *logRow) error {
	flush := g.insertRecords // the removals of other logs stay queued, to share a round trip
	if g.erases {            // erased rows must not be left to the background
		flush = g.flush
	}
	if err := flush(ctx); err != nil {
		return err
	}
	first := log.first
	for _, r := range g.gone { // a queued truncation has raised log.first above its rows
		if r.log == log {
			first = min(first, r.First)
		}
	}
	g.gone = slices.DeleteFunc(g.gone, func(r removal) bool { return r.log == log })
	texts := &g.store.texts
	rows := log.count
	bytes := log.bytes
	hidden := log.hidden
	log.count = 0
	log.bytes = 0
	log.hidden = nil
	delete(g.stale, log.id)
	g.healed = append(g.healed, removal{log, everything})
	if cost := work(rows, bytes); len(hidden) == 0 && (cost <= 4*statementWork || g.affords(cost)) {
		if rows == 0 {
			return nil
		}
		// From the first record on: PostgreSQL would go through all that it has not vacuumed yet.
		return g.writer.exec(ctx, texts.remove, log.no, bound(first), bound(log.last))
	}
	old := log.no
	log.no = g.next
	g.next++
	for _, text := range []string{texts.dropLog, texts.dropTasks} {
		if err := g.writer.exec(ctx, text, old); err != nil {
			return err
		}
	}
	return g.schedule(ctx, old, ranges{everything})
}

// unhideAbove takes the sequences above one out of a log's tasks, so that they can be used again. Their rows are gone.
func (g *group) unhideAbove(ctx context.Context, log *logRow, seq uint64) error {
	above := storage.Range{First: seq + 1, Last: storage.MaxSequence}
	if !log.hidden.Overlaps(above) {
		return nil
	}
	log.hidden = log.hidden.Within(storage.Range{First: 0, Last: seq}) // a copy, because readers share the set
	if err := g.writer.exec(ctx, g.store.texts.dropTasks, log.no); err != nil {
		return err
	}
	return g.schedule(ctx, log.no, log.hidden)
}

// sizes visits the sequence and size of up to limit rows of a range, until visit returns false. It returns the next
// sequence, or 0 at the end of the range.
func (s *Store) sizes(
	ctx context.Context, from *statements, log int64, r storage.Range, limit int, visit func(seq, size uint64) bool,
) (next uint64, err error) {
	rows, err := from.query(ctx, s.texts.sizes, log, int64(r.First), int64(r.Last), limit)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	var seq, size int64
	for rows.Next() {
		if err := rows.Scan(&seq, &size); err != nil {
			return 0, err
		}
		limit--
		if more := visit(uint64(seq), uint64(max(size, 0))); (!more || limit == 0) && uint64(seq) < r.Last {
			return uint64(seq) + 1, nil
		}
	}
	return 0, rows.Err()
}

// countRows is how many rows one statement reads to count those that are hidden.
const countRows = 20_000

// visible returns the count and bytes of a log without its hidden rows, which it reads. They must not change meanwhile.
func (s *Store) visible(ctx context.Context, from *statements, log *logRow) (count, bytes uint64, err error) {
	left := *log
	for seq := uint64(1); seq > 0 && err == nil; {
		r, found := log.hidden.From(seq)
		if !found {
			break
		}
		r.Last = log.hidden[len(log.hidden)-1].Last
		ctx, cancel := s.bounded(ctx)
		seq, err = s.sizes(ctx, from, log.no, r, countRows, func(seq, size uint64) bool {
			if log.hidden.Contains(seq) {
				left.subtract(1, size)
			}
			return true
		})
		cancel()
	}
	return left.count, left.bytes, err
}

// readVisible reads the row of a log that has hidden rows, and takes those out of its count and bytes. One read
// transaction sees all of it at one moment, and holds no writer up. It returns nil if the log is gone.
func (s *Store) readVisible(ctx context.Context, id storage.LogID) (*logRow, error) {
	tx, release, err := s.acquireView(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	from := &statements{source: tx, unprepared: true}
	short, cancel := s.bounded(ctx)
	defer cancel()
	logs, err := s.readLogs(short, from, s.texts.logs, id[:], 1)
	if err != nil || len(logs) == 0 || logs[0].id != id {
		return nil, err
	}
	log := logs[0]
	tasks, err := s.readTasks(short, from, s.texts.tasksOf, log.no)
	if err != nil {
		return nil, err
	}
	log.hidden = hiddenBy(tasks)[log.no]
	log.count, log.bytes, err = s.visible(ctx, from, log)
	return log, err
}

// The size of one step of a task.
const (
	stepRows  = 1000
	stepBytes = 4 << 20
)

// reap works on tasks until enough returns true, and reports whether any may be left.
func (g *group) reap(ctx context.Context, enough func() bool) (more bool, err error) {
	s := g.store
	for over := false; !over; {
		tasks, err := s.readTasks(ctx, &g.writer.statements, s.texts.firstTask)
		if err != nil || len(tasks) == 0 {
			return false, err
		}
		t := &tasks[0]
		log := g.numbered(t.log)
		for len(t.ranges) > 0 && !over {
			if err := g.step(ctx, log, t); err != nil {
				return false, err
			}
			over = enough()
		}
		if err := g.saveTask(ctx, log, t); err != nil {
			return false, err
		}
	}
	return true, nil
}

// numbered returns the row of the log with a number, for modification. For an unused number it returns a temporary row.
func (g *group) numbered(no int64) *logRow {
	for id, log := range g.store.logs {
		if log.no == no {
			log, _ = g.log(id) // it exists
			return log
		}
	}
	return &logRow{no: no}
}

// step deletes the first rows of a task. Short ranges share a statement.
func (g *group) step(ctx context.Context, log *logRow, t *task) error {
	var seqs []uint64
	limit := g.store.texts.lists.lengthFor(log, stepBytes)
	for len(t.ranges) > 0 && t.ranges[0].Last-t.ranges[0].First < uint64(min(shortList, limit-len(seqs))) {
		for seq := t.ranges[0].First; seq <= t.ranges[0].Last; seq++ {
			seqs = append(seqs, seq)
		}
		t.ranges = t.ranges[1:]
	}
	if len(seqs) > 0 {
		return g.measureAndDelete(ctx, listedDeletion(log, seqs))
	}
	r := t.ranges[0]
	var count, bytes uint64
	next, err := g.store.sizes(ctx, &g.writer.statements, log.no, r, stepRows, func(_, size uint64) bool {
		count, bytes = count+1, bytes+size
		return bytes < stepBytes
	})
	if err != nil {
		return err
	}
	if next == 0 {
		t.ranges = t.ranges[1:]
	} else {
		r.Last, t.ranges[0].First = next-1, next
	}
	return g.delete(ctx, &deletion{removal: removal{log, r}, count: count, bytes: bytes})
}

// saveTask writes what is left of a task. A log's hidden ranges stay until its last task is done: hiding rows that are
// gone does no harm.
func (g *group) saveTask(ctx context.Context, log *logRow, t *task) error {
	texts := &g.store.texts
	if encoded := encodeRanges(t.ranges); len(encoded) > 0 {
		return g.writer.exec(ctx, texts.updateTask, encoded, t.sum(encoded), t.log, t.no)
	}
	if err := g.writer.exec(ctx, texts.dropTask, t.log, t.no); err != nil {
		return err
	}
	var no int64
	err := g.writer.first(ctx, texts.anyTask, []any{t.log}, &no)
	if errors.Is(err, sql.ErrNoRows) {
		log.hidden, err = nil, nil
	}
	return err
}
