package rowstore

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// checkpoint is the position of a check: a record of a log or, after all logs, a document.
type checkpoint struct {
	Log       storage.LogID
	Seq       uint64
	Documents bool
	Name      []byte
}

// rowBytes is the approximate cost of reading a row, besides its values.
const rowBytes = 32

// checkRows is how many documents one statement of a check reads.
const checkRows = 256

// Check implements [storage.Applier]. It verifies the checksums of all rows, each log's counts against its records, and
// the documents against their names.
func (s *Store) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	c := check{store: s, budget: budget}
	if cursor != nil {
		if err := json.Unmarshal(cursor, &c.at); err != nil {
			return storage.CheckSlice{}, fmt.Errorf("checking: invalid cursor: %w", err)
		}
	}
	done, err := c.run(ctx)
	if err != nil {
		return storage.CheckSlice{}, s.failed("checking", err)
	}
	if !done {
		c.slice.Cursor, err = json.Marshal(c.at)
		if err != nil {
			return storage.CheckSlice{}, fmt.Errorf("checking: %w", err)
		}
	}
	return c.slice, nil
}

// check is the state of one call of Check.
type check struct {
	store  *Store
	at     checkpoint
	budget int64
	slice  storage.CheckSlice
	frame  storage.Frame
}

// run checks until the budget is spent or everything is checked.
func (c *check) run(ctx context.Context) (done bool, err error) {
	for !c.at.Documents && err == nil && c.slice.Bytes < c.budget {
		err = c.records(ctx)
	}
	for !done && err == nil && c.slice.Bytes < c.budget {
		done, err = c.documents(ctx)
	}
	if done && err == nil {
		err = c.missing(ctx)
	}
	return done, err
}

// records checks some records of one log, the first one from the cursor on.
func (c *check) records(ctx context.Context) error {
	logs, _, err := c.store.listLogs(ctx, c.at.Log, 1)
	if err != nil {
		return err
	}
	if len(logs) == 0 {
		c.at.Documents = true
		return nil
	}
	id := logs[0].id
	if id != c.at.Log {
		c.at.Log, c.at.Seq = id, 0
	}
	log := c.store.row(id)
	if log == nil {
		return c.next(id)
	}
	if more, err := c.someRecords(ctx, log); err != nil || more {
		return err
	}
	if err := c.compare(ctx, id, log.no); err != nil {
		return err
	}
	return c.next(id)
}

// next moves the cursor to the log after id.
func (c *check) next(id storage.LogID) error {
	c.at.Log, c.at.Seq = id.Next(), 0
	c.at.Documents = c.at.Log == storage.LogID{}
	return nil
}

// someRecords checks the next page of a log, and reports whether there are more.
func (c *check) someRecords(ctx context.Context, log *logRow) (more bool, err error) {
	q := storage.Query{From: c.at.Seq, MaxBytes: int(min(c.budget-c.slice.Bytes, pageBytes))}
	p := page{store: c.store, log: log, query: q, frame: &c.frame}
	if err := p.fill(ctx); err != nil {
		return false, err
	}
	for i := range c.frame.Records {
		r := &c.frame.Records[i]
		if !r.Intact() {
			c.slice.Damage = append(c.slice.Damage, c.store.damagedRecord(log.id, r))
		}
		c.slice.Bytes += int64(r.Size()) + rowBytes
	}
	c.at.Seq = c.frame.Next
	return c.frame.More, nil
}

// compare checks a log's row against its records. One statement reads both from the same snapshot.
func (c *check) compare(ctx context.Context, id storage.LogID, no int64) error {
	var last, count, found, highest uint64
	rows, err := c.store.queryInTransaction(ctx, c.store.texts.reality, no)
	if err != nil {
		return err
	}
	defer rows.Close()
	if !rows.Next() {
		return rows.Err() // or it was dropped meanwhile
	}
	if err := rows.Scan(&last, &count, &found, &highest); err != nil {
		return err
	}
	c.slice.Bytes += rowBytes
	if count != found || highest > last {
		c.slice.Damage = append(c.slice.Damage, storage.Damage{
			Log: id, Acknowledged: true,
			Where: fmt.Sprintf("table %slogs, no = %d", c.store.config.Prefix, no),
			Why: fmt.Sprintf("the log has %d records up to %d in its row, but %d up to %d in the table %srecords",
				count, last, found, highest, c.store.config.Prefix),
		})
	}
	return nil
}

// documents checks some documents from the cursor on.
func (c *check) documents(ctx context.Context) (done bool, err error) {
	rows, err := c.store.query(ctx, c.store.texts.documents, notNull(c.at.Name), checkRows)
	if err != nil {
		return false, err
	}
	defer rows.Close()
	n := 0
	for rows.Next() && c.slice.Bytes < c.budget {
		d, err := scanDocument(rows.Rows)
		if err != nil {
			return false, err
		}
		if !d.Intact() {
			c.slice.Damage = append(c.slice.Damage, c.store.damagedDocument(&d))
		}
		c.slice.Bytes += int64(len(d.Key)+len(d.Value)) + rowBytes
		c.at.Name = append(bytes.Clone(d.Key), 0) // the smallest name above
		n++
	}
	return n < checkRows && c.slice.Bytes < c.budget, rows.Err()
}

// missing finds the documents of which only the names are left. One statement reads both tables from the same snapshot.
func (c *check) missing(ctx context.Context) error {
	if n := c.store.snapshot; n != nil && n.version < namesVersion {
		return nil
	}
	rows, err := c.store.queryInTransaction(ctx, c.store.texts.missing)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var d storage.Document
		if err := rows.Scan(&d.Key); err != nil {
			return err
		}
		damage := c.store.damagedDocument(&d)
		damage.Why = "the row is missing"
		c.slice.Damage = append(c.slice.Damage, damage)
	}
	return rows.Err()
}
