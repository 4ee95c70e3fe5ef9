package format

import (
	"bytes"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/sdk/storage"
)

// magic begins every object. Its last byte is the version of the format.
const magic = "TROBJCT1"

// Builder assembles an object, one extent after another.
type Builder struct {
	blockSize int
	data      []byte

	// The open extent:
	start  int // its offset in data
	span   storage.Range
	totals Totals
	table  []byte

	// Its open block:
	block   blockWriter
	info    BlockInfo
	lastRow Row
}

// Built describes a finished extent.
type Built struct {
	Range  storage.Range
	Totals Totals
	Table  Section
	Stored []byte // a copy of the table's bytes in the object
}

// NewBuilder begins an object in the memory of buffer. A block ends once it has blockSize bytes before compression.
func NewBuilder(buffer []byte, blockSize int) *Builder {
	return &Builder{blockSize: blockSize, data: append(buffer[:0], magic...), start: len(magic)}
}

// Add appends a record to the open extent. Its sequence must be above those in that extent.
func (b *Builder) Add(r *storage.Record) {
	if b.totals.Count == 0 {
		b.span.First = r.Seq
	}
	if b.info.Count == 0 {
		b.info.First = r.Seq
		b.lastRow = Row{Seq: r.Seq - 1}
	}
	row := Row{Seq: r.Seq, Time: r.Time, Size: uint64(r.Size())}
	b.block.add(r)
	b.info.rows = appendRow(b.info.rows, row, b.lastRow)
	b.info.Last = r.Seq
	b.info.Add(Totals{1, row.Size})
	b.lastRow = row
	b.span.Last = r.Seq
	b.totals.Add(Totals{1, row.Size})
	if len(b.block.raw) >= b.blockSize {
		b.endBlock()
	}
}

// Count returns the number of records in the open extent.
func (b *Builder) Count() uint64 { return b.totals.Count }

func (b *Builder) endBlock() {
	if b.info.Count == 0 {
		return
	}
	b.info.Section = b.pack(b.block.raw)
	b.table = appendBlockInfo(b.table, &b.info)
	b.resetBlock()
}

func (b *Builder) resetBlock() {
	b.block.reset()
	b.info = BlockInfo{rows: b.info.rows[:0]}
}

// pack compresses raw onto the end of the object.
func (b *Builder) pack(raw []byte) Section {
	offset, room := len(b.data), s2.MaxEncodedLen(len(raw))
	b.data = slices.Grow(b.data, room)
	//lint:ignore SA1019 the stored format requires S2
	packed := s2.Encode(b.data[offset:offset+room], raw)
	b.data = b.data[:offset+len(packed)]
	return Section{Offset: uint64(offset), Length: uint64(len(packed)), Sum: checksum(packed)}
}

// EndExtent finishes the open extent, which must have a record.
func (b *Builder) EndExtent() Built {
	b.endBlock()
	table := b.pack(b.table)
	built := Built{Range: b.span, Totals: b.totals, Table: table, Stored: bytes.Clone(b.data[table.Offset:])}
	b.start = len(b.data)
	b.DiscardExtent()
	return built
}

// DiscardExtent removes the records of the open extent.
func (b *Builder) DiscardExtent() {
	b.data = b.data[:b.start]
	b.totals = Totals{}
	b.table = b.table[:0]
	b.resetBlock()
}

// Bytes returns the object with its finished extents.
func (b *Builder) Bytes() []byte { return b.data[:b.start] }
