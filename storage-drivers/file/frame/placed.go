package frame

import (
	"encoding/binary"
	"iter"

	"github.com/trellismq/trellis/sdk/storage"
)

// Place is where records are that a frame does not have itself: one behind the other in the file of a segment.
type Place struct {
	File   uint64
	Life   uint64 // that the file was in when they were written
	Offset uint32 // of the first
}

// sizeSize is what a frame has for each record that lies elsewhere, beside its sequence.
const sizeSize = 4

// AppendPlaced appends an operation to a frame that was begun: records of an append in another frame, which lie at a place.
func AppendPlaced(b []byte, of *Op, records *Records, at Place) []byte {
	flags := byte(flagPlaced)
	if of.Compress {
		flags |= flagCompress
	}
	if records.seqs != nil {
		flags |= flagSparse
	}
	b = append(b, byte(storage.Append), flags)
	b = append(b, of.Log[:]...)
	b = binary.LittleEndian.AppendUint32(b, uint32(records.Count))
	b = binary.LittleEndian.AppendUint64(b, records.first)
	b = append(b, records.seqs...)
	b = binary.LittleEndian.AppendUint64(b, at.File)
	b = binary.LittleEndian.AppendUint64(b, at.Life)
	b = binary.LittleEndian.AppendUint32(b, at.Offset)
	for _, record := range records.All() {
		b = binary.LittleEndian.AppendUint32(b, uint32(len(record)))
	}
	return b
}

// placed reads what AppendPlaced wrote behind the sequences.
func (r *Reader) placed(records *Records) {
	records.Place = &Place{File: r.u64(), Life: r.u64(), Offset: r.u32()}
	records.sizes = r.take(sizeSize * records.Count)
	for b := records.sizes; len(b) > 0; b = b[sizeSize:] {
		if binary.LittleEndian.Uint32(b) < HeaderSize {
			r.bad = true
		}
	}
}

// Sizes walks over records that lie elsewhere: sequence and size of each.
func (r *Records) Sizes() iter.Seq2[uint64, int] {
	return func(yield func(uint64, int) bool) {
		for i := range len(r.sizes) / sizeSize {
			if !yield(r.seq(i), int(binary.LittleEndian.Uint32(r.sizes[sizeSize*i:]))) {
				return
			}
		}
	}
}

// Rows walks over the rows of records without a gap between their sequences: the first sequence and how many there are. Two rows may follow each other
// without a gap.
func (r *Records) Rows() iter.Seq2[uint64, int] {
	return func(yield func(uint64, int) bool) {
		if r.seqs == nil {
			yield(r.first, r.Count)
			return
		}
		for i := range r.Count {
			if !yield(r.seq(i), 1) {
				return
			}
		}
	}
}

// Last is the sequence of the last record.
func (r *Records) Last() uint64 { return r.seq(r.Count - 1) }

// Content is the records that the frame has, one behind the other.
func (r *Records) Content() []byte { return r.bytes }

// Split splits records that the frame has into those which take so many bytes at most, one of them at least, and the rest.
func (r *Records) Split(bytes int) (fit, rest Records) {
	if len(r.bytes) <= bytes {
		return *r, Records{}
	}
	n, size := 0, 0
	for _, record := range r.All() {
		if n > 0 && size+len(record) > bytes {
			break
		}
		n++
		size += len(record)
	}
	if n == r.Count {
		return *r, Records{}
	}
	fit = Records{Count: n, first: r.first, bytes: r.bytes[:size]}
	rest = Records{Count: r.Count - n, first: r.seq(n), bytes: r.bytes[size:]}
	if r.seqs != nil {
		fit.seqs = r.seqs[:8*n]
		rest.seqs = r.seqs[8*n:]
	}
	return fit, rest
}

// With are the same records, with these bytes as if the frame had them.
func (r *Records) With(bytes []byte) *Records {
	return &Records{Count: r.Count, first: r.first, seqs: r.seqs, bytes: bytes}
}

// Damage makes what is in the place of a record, and cannot be read any more, one of that size that nobody takes for it.
func Damage(b []byte, seq uint64) {
	clear(b)
	binary.LittleEndian.PutUint32(b[atPayload:], uint32(len(b)-HeaderSize))
	binary.LittleEndian.PutUint16(b[atSeq:], uint16(seq))
	var r storage.Record
	if Parse(b, seq, 0, &r) {
		b[atSum]++
	}
}
