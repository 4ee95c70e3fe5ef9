package rowstore

import "github.com/trellismq/trellis/sdk/storage"

// The numbers of sequences in a statement with a list. Long lists save round trips, so only database servers get them.
const (
	shortList  = 16
	mediumList = 128
	longList   = pageRecords
)

// listTexts are the statements for lists of up to length sequences.
type listTexts struct {
	length          int
	asArray         bool // the list is one argument
	records         selection
	measure, remove string
}

// lists are in ascending order of length.
type lists []listTexts

func (t *tables) lists() lists {
	among := func(length int, condition string) listTexts {
		where := " WHERE " + condition
		return listTexts{
			length: length, asArray: t.AmongArray != "", records: t.selecting(where),
			measure: t.sql(measureRecords + where), remove: t.sql("DELETE FROM {records}" + where),
		}
	}
	in := func(length int) listTexts { return among(length, "log = ? AND seq IN ("+list("?", length)+")") }
	switch {
	case t.AmongArray != "":
		return lists{among(longList, t.AmongArray)}
	case t.Embedded:
		return lists{in(shortList)}
	}
	return lists{in(shortList), in(mediumList), in(longList)}
}

// longest returns how many sequences one statement can name.
func (l lists) longest() int { return l[len(l)-1].length }

// lengthFor returns how many sequences a statement should name for about so many bytes of a log.
func (l lists) lengthFor(log *logRow, bytes int) int {
	return min(l.longest(), max(shortList, bytes/log.meanSize()+2))
}

// of returns the statements for a list, and their arguments. These repeat the last sequence as padding.
func (l lists) of(log int64, seqs []uint64) (*listTexts, []any) {
	for l[0].length < len(seqs) {
		l = l[1:]
	}
	texts := &l[0]
	if texts.asArray {
		array := make([]int64, len(seqs))
		for i, seq := range seqs {
			array[i] = bound(seq)
		}
		return texts, []any{log, array}
	}
	args := make([]any, 0, 1+texts.length)
	args = append(args, log)
	for i := range texts.length {
		args = append(args, bound(seqs[min(i, len(seqs)-1)]))
	}
	return texts, args
}

// bound clamps a sequence to the databases' signed range.
func bound(seq uint64) int64 { return int64(min(seq, storage.MaxSequence)) }
