package rowstore

import (
	"cmp"
	"strings"
)

// The columns of the other tables.
var (
	recordColumns   = []string{"log", "seq", "time", "subject", "header", "payload", "sum", "size"}
	documentColumns = []string{"name", "revision", "value", "sum"}
)

const (
	selectRecords  = "SELECT seq, time, subject, header, payload, sum FROM {records}"
	measureRecords = "SELECT COUNT(*), COALESCE(SUM(size), 0) FROM {records}"
)

// texts are the statements of one store. Statements that insert are made for several numbers of rows; see bulk.
type texts struct {
	fence, storeRow                                  string
	allLogs, logs, dropLog, relabel                  string
	lists                                            lists
	notices                                          noticeTexts
	forward, backward                                selection
	larger                                           string // records of a range above a size
	sizes                                            string // sequence and size
	allTasks, tasksOf, firstTask, anyTask            string
	updateTask, dropTask, dropTasks                  string
	measure                                          string // count and bytes
	remove                                           string
	firstFrom, record, repair                        string
	revision, deleteDocument, documents, documentsTo string
	deleteName, missing                              string // of documents
	reality                                          string // a log's row and its actual counts
	insertRecords, writeLogs, writeDocuments         bulk
	writeNames, insertTasks                          bulk
}

// selection is two statements for the same records.
type selection struct {
	whole string
	probe string // takes a size three times before the other arguments, and leaves out the contents of larger records
}

// recordSize is the expression for the size of a record.
func (t *tables) recordSize() string { return cmp.Or(t.Size, "size") }

func (t *tables) selecting(where string) selection {
	small := func(column string) string { return "CASE WHEN " + t.recordSize() + " <= ? THEN " + column + " END, " }
	probe := "SELECT seq, time, " + small("subject") + small("header") + small("payload") + "sum, " + t.recordSize()
	return selection{t.sql(selectRecords + where), t.sql(probe + " FROM {records}" + where)}
}

func (t *tables) texts() texts {
	const between = " WHERE log = ? AND seq BETWEEN ? AND ?"
	const firstFrom = "SELECT seq FROM {records} WHERE log = ? AND seq >= ? ORDER BY seq LIMIT 1"
	selectLogs := "SELECT " + strings.Join(logColumns, ", ") + " FROM {logs}"
	selectTasks := "SELECT " + strings.Join(removalColumns, ", ") + " FROM {removals}"
	selectDocuments := "SELECT " + strings.Join(documentColumns, ", ") + " FROM {documents}"
	const unchanged = " WHERE epoch = ? AND holder = ? AND batch_epoch = ? AND batch = ?"
	return texts{
		fence:       t.sql("UPDATE {store} SET batch_epoch = ?, batch = ?" + unchanged),
		storeRow:    t.sql("SELECT epoch, batch_epoch, batch, holder FROM {store}"),
		allLogs:     t.sql(selectLogs),
		logs:        t.sql(selectLogs + " WHERE id >= ? ORDER BY id LIMIT ?"),
		relabel:     t.sql("UPDATE {logs} SET label = ? WHERE no = ?"),
		dropLog:     t.sql("DELETE FROM {logs} WHERE no = ?"),
		forward:     t.selecting(between + " ORDER BY seq LIMIT ?"),
		backward:    t.selecting(between + " ORDER BY seq DESC LIMIT ?"),
		lists:       t.lists(),
		notices:     t.noticeTexts(),
		larger:      t.sql(selectRecords + between + " AND " + t.recordSize() + " > ?"),
		sizes:       t.sql("SELECT seq, size FROM {records}" + between + " ORDER BY seq LIMIT ?"),
		allTasks:    t.sql(selectTasks),
		tasksOf:     t.sql(selectTasks + " WHERE log = ?"),
		firstTask:   t.sql(selectTasks + " ORDER BY log, no LIMIT 1"),
		anyTask:     t.sql("SELECT no FROM {removals} WHERE log = ? LIMIT 1"),
		updateTask:  t.sql("UPDATE {removals} SET ranges = ?, sum = ? WHERE log = ? AND no = ?"),
		dropTask:    t.sql("DELETE FROM {removals} WHERE log = ? AND no = ?"),
		dropTasks:   t.sql("DELETE FROM {removals} WHERE log = ?"),
		insertTasks: t.bulk(target{table: "removals", columns: removalColumns}),
		measure:     t.sql(measureRecords + between),
		remove:      t.sql("DELETE FROM {records}" + between),
		firstFrom:   t.sql("SELECT COALESCE((" + firstFrom + "), 0)"),
		record:      t.sql(selectRecords + " WHERE log = ? AND seq = ?"),
		repair: t.sql(
			"UPDATE {records} SET time = ?, subject = ?, header = ?, payload = ?, sum = ?, size = ? WHERE log = ? " +
				"AND seq = ?"),
		revision:       t.sql("SELECT revision FROM {documents} WHERE name = ?"),
		deleteDocument: t.sql("DELETE FROM {documents} WHERE name = ?"),
		documents:      t.sql(selectDocuments + " WHERE name >= ? ORDER BY name LIMIT ?"),
		documentsTo:    t.sql(selectDocuments + " WHERE name >= ? AND name < ? ORDER BY name LIMIT ?"),
		deleteName:     t.sql("DELETE FROM {document_names} WHERE name = ?"),
		missing: t.sql(
			"SELECT n.name FROM {document_names} n WHERE NOT EXISTS (SELECT 1 FROM {documents} d WHERE d.name = " +
				"n.name) ORDER BY n.name"),
		insertRecords:  t.bulk(target{table: "records", columns: recordColumns}),
		writeLogs:      t.bulk(target{"logs", logColumns, "no", logChanges}),
		writeDocuments: t.bulk(target{"documents", documentColumns, "name", documentColumns[1:]}),
		writeNames:     t.bulk(target{table: "document_names", columns: []string{"name"}, key: "name"}),
		reality: t.sql(("SELECT l.last, l.count, (SELECT COUNT(*) FROM {records} r WHERE r.log = l.no), " +
			"(SELECT COALESCE(MAX(r.seq), 0) FROM {records} r WHERE r.log = l.no) FROM {logs} l WHERE l.no = ?")),
	}
}
