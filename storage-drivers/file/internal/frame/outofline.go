package frame

import (
	"encoding/binary"
	"iter"

	"github.com/trellismq/trellis/sdk/storage"
)

// Place is the location of out-of-line records, which are contiguous in a segment file.
type Place struct {
	File         uint64
	Life         uint64 // the file's generation when they were written
	Offset       uint32 // of the first record
	Linked       bool   // the file's directory entry was durable before the frame was written
	HeaderSynced bool   // so was its header
}

// sizeFieldSize is the number of bytes in which a frame stores the size of an out-of-line record.
const sizeFieldSize = 4

// AppendPlaced appends an out-of-line append operation to an open frame. The records come from the operation of, and
// are stored at the given location.
func AppendPlaced(b []byte, of *Op, records *Records, at Place) []byte {
	flags := byte(flagOutOfLine)
	if at.HeaderSynced {
		flags |= flagHeaderSynced
	}
	if at.Linked {
		flags |= flagLinked
	}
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

// outOfLine reads the fields that AppendPlaced wrote after the sequences.
func (r *Reader) outOfLine(records *Records) {
	records.Place = &Place{File: r.u64(), Life: r.u64(), Offset: r.u32()}
	records.sizes = r.take(sizeFieldSize * records.Count)
	for b := records.sizes; len(b) > 0; b = b[sizeFieldSize:] {
		if binary.LittleEndian.Uint32(b) < HeaderSize {
			r.bad = true
		}
	}
}

// Sizes iterates over the sequence and size of each out-of-line record.
func (r *Records) Sizes() iter.Seq2[uint64, int] {
	return func(yield func(uint64, int) bool) {
		for i := range len(r.sizes) / sizeFieldSize {
			if !yield(r.seq(i), int(binary.LittleEndian.Uint32(r.sizes[sizeFieldSize*i:]))) {
				return
			}
		}
	}
}

// Rows iterates over runs of consecutive sequences, as the first sequence and the count. Two runs may be adjacent.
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

// Last returns the sequence of the last record.
func (r *Records) Last() uint64 { return r.seq(r.Count - 1) }

// Content returns the encoded records that are in the frame.
func (r *Records) Content() []byte { return r.bytes }

// Split splits records that are in the frame into a prefix of at most the given size, but at least one record, and the
// rest.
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

// With returns the same records with the given bytes as their content, as if they were in the frame.
func (r *Records) With(bytes []byte) *Records {
	return &Records{Count: r.Count, first: r.first, seqs: r.seqs, bytes: bytes}
}

// Damage overwrites an unreadable record with one of the same size whose checksum is invalid.
func Damage(b []byte, seq uint64) {
	clear(b)
	binary.LittleEndian.PutUint32(b[atPayload:], uint32(len(b)-HeaderSize))
	binary.LittleEndian.PutUint16(b[atSeq:], uint16(seq))
	var r storage.Record
	if Parse(b, seq, 0, &r) {
		b[atSum]++
	}
}
