package rowstore

import (
	"context"
	"database/sql"

	"github.com/trellismq/trellis/sdk/storage"
)

// logRow is the row of a log. Its number identifies the log in the table of records.
type logRow struct {
	no    int64
	id    storage.LogID
	label []byte
	first uint64 // of the first record; last+1 if there is none
	last  uint64
	count uint64 // of its rows, hidden ones included
	bytes uint64

	hidden ranges // removed, but their rows may not be deleted yet; replaced, never changed
}

// meanSize returns the mean size of the log's records in bytes, at least 1.
func (l *logRow) meanSize() int { return int(min(max(l.bytes/max(l.count, 1), 1), 1<<30)) }

// The columns of a log's row, and the mutable ones among them.
var (
	logColumns = []string{"no", "id", "label", "first", "last", "count", "bytes"}
	logChanges = logColumns[3:]
)

// values are the row's columns, for an INSERT.
func (l *logRow) values(into []any) []any {
	return append(into, l.no, l.id[:], notNull(l.label), int64(l.first), int64(l.last), int64(l.count), int64(l.bytes))
}

// scan reads a selected row of a log.
func (l *logRow) scan(rows *sql.Rows) error {
	var (
		id    []byte
		first int64 // overflows if last is the highest possible sequence
	)
	if err := rows.Scan(&l.no, &id, &l.label, &first, &l.last, &l.count, &l.bytes); err != nil {
		return err
	}
	copy(l.id[:], id)
	l.first = uint64(first)
	return nil
}

// subtract deducts removed records. It stops at zero, since manually edited rows may be larger than what was added.
func (l *logRow) subtract(count, bytes uint64) {
	l.count -= min(l.count, count)
	l.bytes -= min(l.bytes, bytes)
}

// readLogs runs a statement that selects rows of logs.
func (s *Store) readLogs(ctx context.Context, from *statements, text string, args ...any) ([]*logRow, error) {
	rows, err := from.query(ctx, text, args...)
	if err != nil {
		return nil, err
	}
	return scanLogs(&currentRows{Rows: rows})
}

func scanLogs(rows *currentRows) ([]*logRow, error) {
	defer rows.Close()
	var logs []*logRow
	for rows.Next() {
		log := new(logRow)
		if err := log.scan(rows.Rows); err != nil {
			return nil, err
		}
		logs = append(logs, log)
	}
	return logs, rows.Err()
}

// loadLogs reads the rows of all logs, and what is hidden of them.
func (s *Store) loadLogs(ctx context.Context, from *statements) error {
	list, err := s.readLogs(ctx, from, s.texts.allLogs)
	var tasks []task
	if err == nil && !s.outdated {
		tasks, err = s.readTasks(ctx, from, s.texts.allTasks)
	}
	if err != nil {
		return err
	}
	for _, t := range tasks {
		s.next = max(s.next, t.log+1, t.no+1)
	}
	logs, hidden := make(map[storage.LogID]*logRow, len(list)), hiddenBy(tasks)
	for _, log := range list {
		logs[log.id], log.hidden = log, hidden[log.no]
		s.next = max(s.next, log.no+1)
	}
	s.tasks = len(tasks) > 0
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs = logs
	s.unhidden++
	return nil
}

// Logs implements [storage.Applier]. A log with hidden rows takes as long as reading their sizes.
func (s *Store) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	rows, hiding, err := s.listLogs(ctx, from, n)
	if err != nil {
		return nil, s.mapError("listing logs", err)
	}
	list := make([]storage.LogInfo, 0, len(rows))
	for _, log := range rows {
		if hiding[log.id] {
			log, err = s.readVisible(ctx, log.id)
			if err != nil {
				return nil, s.mapError("listing logs", err)
			}
			if log == nil { // a shorter list would signal the end
				return s.Logs(ctx, from, n)
			}
		}
		list = append(list, storage.LogInfo{ID: log.id, Label: string(log.label),
			First: log.first, Last: log.last, Count: log.count, Bytes: log.bytes, Damage: s.damaged(log.id)})
	}
	return list, nil
}

// listLogs reads rows of logs, and finds those that count hidden rows.
func (s *Store) listLogs(
	ctx context.Context, from storage.LogID, n int,
) (rows []*logRow, hiding map[storage.LogID]bool, err error) {
	ctx, release, err := s.acquireReader(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer release()
	for stable := false; !stable; {
		s.mu.RLock()
		before := s.unhidden
		s.mu.RUnlock()
		result, err := s.query(ctx, s.texts.logs, from[:], n)
		if err == nil {
			rows, err = scanLogs(result)
		}
		if err != nil {
			return nil, nil, err
		}
		hiding = make(map[storage.LogID]bool)
		s.mu.RLock()
		for _, row := range rows {
			if log := s.logs[row.id]; log != nil && len(log.hidden) > 0 {
				hiding[row.id] = true
			}
		}
		stable = s.unhidden == before
		s.mu.RUnlock()
	}
	return rows, hiding, nil
}

// row is the row of a log as of the last transaction, or nil. It does not change.
func (s *Store) row(id storage.LogID) *logRow {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.logs[id]
}
