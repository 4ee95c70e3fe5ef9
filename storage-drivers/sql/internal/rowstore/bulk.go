package rowstore

import (
	"context"

	"github.com/trellismq/trellis/internal/base/fastpath"
)

// bulk inserts many rows with few statements.
type bulk struct {
	texts  [len(bulkRows)]string // a statement for each number of rows
	unnest string                // or one for any number, see Dialect.Arrays
}

// bulkRows are the numbers of rows for which there is a statement. More than fifty at once gain nothing.
var bulkRows = [...]int{50, 10, 1}

// unnestRows is the most rows in one array insert.
const unnestRows = 1000

// bulkBytes limits a statement with several rows, to stay below the databases' limits.
const bulkBytes = 4 << 20

var arrayInsert = fastpath.Enabled("sql-array-insert")

// bulk makes the statements for a table.
func (t *tables) bulk(into target) (b bulk) {
	if arrayInsert && t.Arrays != nil {
		b.unnest = t.unnest(into)
		return b
	}
	for i, rows := range bulkRows {
		b.texts[i] = t.insert(into, rows)
	}
	return b
}

// insert inserts n rows. values appends the values of one row. size estimates its bytes, and may be nil for small rows.
func (b *bulk) insert(
	ctx context.Context, w *writer, n int, values func(i int, into []any) []any, size func(i int) int,
) error {
	var args arguments = new(flat)
	if b.unnest != "" {
		args = new(arrays)
	}
	var row []any
	for i := 0; i < n; {
		text, rows := b.next(n-i, func(rows int) bool { return size == nil || bytesOf(i, rows, size) <= bulkBytes })
		for k := range rows {
			row = values(i+k, row[:0])
			args.add(row)
		}
		if err := w.exec(ctx, text, args.take()...); err != nil {
			return err
		}
		i += rows
	}
	return nil
}

// arguments collects the rows of one statement at a time.
type arguments interface {
	add(row []any)
	// take returns the arguments and resets. They are valid until the next add.
	take() []any
}

// flat are rows as an argument per value.
type flat []any

func (f *flat) add(row []any) { *f = append(*f, row...) }

func (f *flat) take() []any {
	args := *f
	*f = args[:0]
	return args
}

// next returns the statement for the next rows, and their number. left is the number remaining, and fits reports
// whether that many rows are small enough.
func (b *bulk) next(left int, fits func(rows int) bool) (text string, rows int) {
	if b.unnest != "" {
		rows = min(left, unnestRows)
		for rows > 1 && !fits(rows) {
			rows /= 2
		}
		return b.unnest, rows
	}
	for i, rows := range bulkRows {
		if rows == 1 || rows <= left && fits(rows) {
			return b.texts[i], rows
		}
	}
	panic("rowstore: no statement for a single row")
}

func bytesOf(i, rows int, size func(i int) int) int {
	sum := 0
	for k := range rows {
		sum += size(i + k)
	}
	return sum
}
