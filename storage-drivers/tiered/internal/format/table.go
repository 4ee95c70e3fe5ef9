package format

import (
	"encoding/binary"
	"sort"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/sdk/storage"
)

// Table lists the blocks of an extent, and the sequence, time and size of each record. It is immutable.
type Table struct {
	Blocks []BlockInfo // in ascending order
	Size   int         // bytes of memory, roughly
}

// BlockInfo describes one block.
type BlockInfo struct {
	storage.Range
	Section
	Totals
	rows []byte
}

// Totals counts records and their bytes, see storage.Record.Size.
type Totals struct{ Count, Bytes uint64 }

// Add adds other totals.
func (t *Totals) Add(other Totals) {
	t.Count += other.Count
	t.Bytes += other.Bytes
}

// Subtract is the inverse of Add.
func (t *Totals) Subtract(other Totals) {
	t.Count -= other.Count
	t.Bytes -= other.Bytes
}

// Row is what a table knows of a record.
type Row struct {
	Seq  uint64
	Time int64
	Size uint64
}

// appendRow encodes a row relative to the previous one.
func appendRow(b []byte, row, previous Row) []byte {
	gap := row.Seq - previous.Seq - 1
	b = binary.AppendUvarint(b, row.Size<<1|flag(gap > 0))
	if gap > 0 {
		b = binary.AppendUvarint(b, gap)
	}
	return binary.AppendVarint(b, row.Time-previous.Time)
}

func (d *decoder) row(previous Row) Row {
	size := d.Uint()
	seq := previous.Seq + 1
	if size&1 != 0 {
		seq = d.seqAfter(seq, d.Uint())
	}
	return Row{Seq: seq, Time: previous.Time + d.Int(), Size: size >> 1}
}

// Rows yields the rows of the block in ascending order.
func (b *BlockInfo) Rows(yield func(Row) bool) {
	d := newDecoder(b.rows)
	for row := (Row{Seq: b.First - 1}); len(d.Rest()) > 0; {
		row = d.row(row)
		if d.Failed() || !yield(row) {
			return
		}
	}
}

func appendBlockInfo(table []byte, b *BlockInfo) []byte {
	table = appendSection(appendRange(table, b.Range), b.Section)
	return varint.AppendPrefixed(appendUints(table, b.Count, b.Bytes), b.rows)
}

// DecodeTable decompresses a table, which it does not keep.
func DecodeTable(stored []byte) (*Table, error) {
	raw, err := unpack(stored)
	if err != nil {
		return nil, err
	}
	const infoSize = 88
	t := &Table{Size: len(raw)}
	d := newDecoder(raw)
	var previous BlockInfo
	for len(d.Rest()) > 0 {
		b := BlockInfo{Range: d.span(0), Section: d.section(), Totals: Totals{d.Uint(), d.Uint()}, rows: d.Prefixed()}
		d.require(b.First > previous.Last && b.Offset >= previous.End())
		d.require(b.Count <= uint64(len(b.rows)) && b.Bytes <= maxUnpacked)
		t.Blocks = append(t.Blocks, b)
		t.Size += infoSize
		previous = b
	}
	d.require(len(t.Blocks) > 0)
	return t, d.finish()
}

// From returns the index of the first block that ends at or above seq, or the number of blocks.
func (t *Table) From(seq uint64) int {
	return sort.Search(len(t.Blocks), func(i int) bool { return t.Blocks[i].Last >= seq })
}

// Count returns the totals of the records in a set.
func (t *Table) Count(set Ranges) (totals Totals) {
	for i := range t.Blocks {
		b := &t.Blocks[i]
		switch {
		case !set.Overlaps(b.Range):
		case Empty(set.Trim(b.Range)):
			totals.Add(b.Totals)
		default:
			for row := range b.Rows {
				if set.Contains(row.Seq) {
					totals.Add(Totals{1, row.Size})
				}
			}
		}
	}
	return totals
}

// FirstExcept returns the first sequence that is not in a set, or 0.
func (t *Table) FirstExcept(set Ranges) uint64 {
	for i := range t.Blocks {
		b := &t.Blocks[i]
		if Empty(set.Trim(b.Range)) {
			continue
		}
		for row := range b.Rows {
			if !set.Contains(row.Seq) {
				return row.Seq
			}
		}
	}
	return 0
}
