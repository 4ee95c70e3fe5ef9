package index

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"

	"github.com/trellismq/trellis/internal/base/varint"
)

// A page is its first sequence and its number of messages as varints, and one byte for the width of each field. Then
// follow the fields of each message, little-endian, and pagePadding zeros. Fixed widths decode several times as fast as
// varints.
const (
	fieldOffset  = iota // sequence minus the first; width 0 means that the sequences are consecutive
	fieldSubject        // subject ID
	fieldBack           // see cell.back
	fieldSize           // bytes<<1 | has a header
	pageFields

	pagePadding = 4 // lets every field be accessed as 32 bits
)

// MaxPageMessages is the most messages that a page may have.
const MaxPageMessages = 1 << 16

// pageEncoder collects the messages of one page.
type pageEncoder struct {
	base uint64
	rows [][pageFields]uint32
	Totals
}

func (p *pageEncoder) push(seq uint64, v cell) {
	if len(p.rows) == 0 {
		p.base = seq
	}
	p.rows = append(p.rows, [pageFields]uint32{})
	row := &p.rows[len(p.rows)-1] // twice as fast as copying a complete row
	row[fieldOffset], row[fieldSubject] = uint32(seq-p.base), uint32(v.subject)
	row[fieldBack], row[fieldSize] = v.back, bits.RotateLeft32(uint32(v.size), 1)
	p.add(v.size)
}

// width returns the distance between the first and the last sequence.
func (p *pageEncoder) width() uint32 { return p.rows[len(p.rows)-1][fieldOffset] }

// encode returns the page after a prefix, and empties the encoder.
func (p *pageEncoder) encode(prefix byte) []byte {
	var used [pageFields]uint32
	for i := range p.rows {
		row := &p.rows[i]
		used[fieldSubject] |= row[fieldSubject]
		used[fieldBack] |= row[fieldBack]
		used[fieldSize] |= row[fieldSize]
	}
	if int(p.width()) != len(p.rows)-1 {
		used[fieldOffset] = p.width()
	}
	head := binary.AppendUvarint(binary.AppendUvarint([]byte{prefix}, p.base), uint64(len(p.rows)))
	var starts [pageFields + 1]int
	for field, value := range used {
		width := (bits.Len32(value) + 7) / 8
		head = append(head, byte(width))
		starts[field+1] = starts[field] + width
	}
	page := make([]byte, len(head)+len(p.rows)*starts[pageFields]+pagePadding)
	out := page[copy(page, head):]
	for i := range p.rows { // each field overwrites the excess bytes of the one before
		row := &p.rows[i]
		binary.LittleEndian.PutUint32(out, row[fieldOffset])
		binary.LittleEndian.PutUint32(out[starts[fieldSubject]:], row[fieldSubject])
		binary.LittleEndian.PutUint32(out[starts[fieldBack]:], row[fieldBack])
		binary.LittleEndian.PutUint32(out[starts[fieldSize]:], row[fieldSize])
		out = out[starts[pageFields]:]
	}
	*p = pageEncoder{rows: p.rows[:0]}
	return page
}

var errMalformedPage = fmt.Errorf("%w: it is malformed", ErrDamaged)

// decode fills the request with the contents of a page.
func (q *Request) decode(page []byte) error {
	in := varint.NewReader(page)
	base, count := in.Uint(), in.Uint()
	var starts [pageFields + 1]int
	var masks [pageFields]uint32
	for field, width := range in.Bytes(pageFields) {
		if width > 4 {
			return errMalformedPage
		}
		starts[field+1] = starts[field] + int(width)
		masks[field] = uint32(uint64(1)<<(8*width) - 1)
	}
	data, stride := in.Rest(), starts[pageFields]
	if in.Failed() || base > math.MaxInt64 || count > MaxPageMessages || len(data) != int(count)*stride+pagePadding {
		return errMalformedPage
	}
	t := &table{base: base, low: make([]uint64, count)}
	if masks[fieldOffset] != 0 {
		t.offsets = make([]uint32, count)
	}
	var totals Totals
	maxID := NoSubject
	for row := range int(count) {
		id := SubjectID(binary.LittleEndian.Uint32(data[starts[fieldSubject]:]) & masks[fieldSubject])
		back := binary.LittleEndian.Uint32(data[starts[fieldBack]:]) & masks[fieldBack]
		size := Size(bits.RotateLeft32(binary.LittleEndian.Uint32(data[starts[fieldSize]:])&masks[fieldSize], -1))
		if t.offsets != nil {
			t.offsets[row] = binary.LittleEndian.Uint32(data) & masks[fieldOffset]
		}
		if id == NoSubject || row > 0 && t.offsets != nil && t.offsets[row] <= t.offsets[row-1] {
			return errMalformedPage
		}
		if v := (cell{id, back, size}); v.high() == 0 {
			t.low[row] = v.low()
		} else {
			t.set(row, v)
		}
		totals.add(size)
		maxID = max(maxID, id)
		data = data[stride:]
	}
	*q = Request{q.block, t, totals, maxID}
	return nil
}
