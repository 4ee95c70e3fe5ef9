package rowstore

import (
	"context"
	"database/sql"

	"github.com/trellismq/trellis/sdk/storage"
)

// logRow is the row of a log. Its number stands for the log in the table of records.
type logRow struct {
	no    int64
	id    storage.LogID
	label []byte
	first uint64 // of the first record; last+1 if there is none
	last  uint64
	count uint64
	bytes uint64
}

// The columns of a log's row, and those that change while it is there.
var (
	logColumns = []string{"no", "id", "label", "first", "last", "count", "bytes"}
	logChanges = logColumns[3:]
)

// values are the row's columns, for an INSERT.
func (l *logRow) values(into []any) []any {
	return append(into, l.no, l.id[:], solid(l.label), int64(l.first), int64(l.last), int64(l.count), int64(l.bytes))
}

// scan reads the row that logs are selected by.
func (l *logRow) scan(rows *sql.Rows) error {
	var (
		id    []byte
		first int64 // one more than fits, if the last is the highest sequence there is
	)
	if err := rows.Scan(&l.no, &id, &l.label, &first, &l.last, &l.count, &l.bytes); err != nil {
		return err
	}
	copy(l.id[:], id)
	l.first = uint64(first)
	return nil
}

// subtract counts records that are gone. Rows that somebody changed by hand may count for more than was added.
func (l *logRow) subtract(count, bytes uint64) {
	l.count -= min(l.count, count)
	l.bytes -= min(l.bytes, bytes)
}

// loadLogs reads the rows of all logs.
func (s *Store) loadLogs(ctx context.Context, conn *sql.Conn) (map[storage.LogID]*logRow, error) {
	rows, err := conn.QueryContext(ctx, s.texts.allLogs)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	logs := make(map[storage.LogID]*logRow)
	for rows.Next() {
		log := new(logRow)
		if err := log.scan(rows); err != nil {
			return nil, err
		}
		logs[log.id] = log
	}
	return logs, rows.Err()
}

// Logs implements [storage.Applier].
func (s *Store) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	rows, err := s.reads.query(ctx, s.texts.logs, from[:], n)
	if err != nil {
		return nil, s.meaning("listing logs", err)
	}
	defer rows.Close()
	var list []storage.LogInfo
	for rows.Next() {
		var log logRow
		if err := log.scan(rows); err != nil {
			return nil, s.meaning("listing logs", err)
		}
		list = append(list, storage.LogInfo{ID: log.id, Label: string(log.label), LogState: storage.LogState{
			First: log.first, Last: log.last, Count: log.count, Bytes: log.bytes, Damage: s.damaged(log.id),
		}})
	}
	return list, s.meaning("listing logs", rows.Err())
}

// number is what stands for a log in the table of records.
func (s *Store) number(id storage.LogID) (int64, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	log := s.logs[id]
	if log == nil {
		return 0, false
	}
	return log.no, true
}
