package rowstore

import (
	"slices"
	"strings"
)

// byteColumns are the columns that hold bytes; the others hold numbers.
var byteColumns = []string{"id", "label", "subject", "header", "payload", "name", "value", "ranges"}

// unnest is a statement that inserts rows from an array per column.
func (t *tables) unnest(into target) string {
	types := make([]string, len(into.columns))
	for i, column := range into.columns {
		types[i] = "CAST(? AS " + t.Arrays(slices.Contains(byteColumns, column)) + ")"
	}
	return t.sql(t.insertInto(into) + " SELECT * FROM unnest(" + strings.Join(types, ", ") + ")" + t.overwrite(into))
}

// arrays are rows as an argument per column.
type arrays []array

// array is one column. Only one of its fields is used.
type array struct {
	numbers []int64
	bytes   [][]byte
}

func (a *arrays) add(row []any) {
	if *a == nil {
		*a = make(arrays, len(row))
	}
	for i, value := range row {
		column := &(*a)[i]
		switch v := value.(type) {
		case int64:
			column.numbers = append(column.numbers, v)
		case []byte:
			column.bytes = append(column.bytes, v)
		}
	}
}

func (a *arrays) take() []any {
	args := make([]any, len(*a))
	for i := range *a {
		column := &(*a)[i]
		if column.bytes != nil {
			args[i] = column.bytes
		} else {
			args[i] = column.numbers
		}
		*column = array{} // a queued statement keeps the slices
	}
	return args
}
