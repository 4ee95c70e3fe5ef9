package frame

import (
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/trellismq/trellis/sdk/storage"
)

// Cut splits the first frame from a series of frames.
func Cut(b []byte) (frame, rest []byte, err error) {
	if len(b) < lengthSize {
		return nil, nil, fmt.Errorf("%w: %d bytes", ErrMalformed, len(b))
	}
	length := uint64(binary.LittleEndian.Uint32(b))
	if length > uint64(len(b)-lengthSize) {
		return nil, nil, fmt.Errorf("%w: %d bytes of %d", ErrMalformed, len(b)-lengthSize, length)
	}
	end := lengthSize + int(length)
	return b[lengthSize:end:end], b[end:], nil
}

// Reader decodes the operations of a frame that [Cut] returned.
type Reader struct {
	rest  []byte
	bad   bool // a field was longer than the remaining bytes
	known bool // the records need no validation
}

// Read returns a reader for a frame.
func Read(frame []byte) Reader { return Reader{rest: frame} }

// ReadKnown returns a reader for a frame that [Append] built in this process. It does not validate the records.
func ReadKnown(frame []byte) Reader { return Reader{rest: frame, known: true} }

// Next reads the next operation. It reports false at the end.
func (r *Reader) Next(op *Op) (bool, error) {
	whole := r.rest
	if len(whole) == 0 {
		return false, nil
	}
	head := r.take(2)
	if head == nil {
		return false, fmt.Errorf("%w: it ends in an operation", ErrMalformed)
	}
	flags := head[1]
	*op = Op{Kind: storage.OpKind(head[0]), Erase: flags&flagErase != 0, Compress: flags&flagCompress != 0}
	switch op.Kind {
	case storage.Put:
		op.Document.Revision = r.u64()
		op.Document.Sum = r.u32()
		op.Document.Key = r.bytes()
		op.Document.Value = r.bytes()
	case storage.Delete:
		op.Document.Key = r.bytes()
	default:
		copy(op.Log[:], r.take(logSize))
		if err := r.logOp(op, flags); err != nil {
			return false, err
		}
	}
	if r.bad {
		return false, fmt.Errorf("%w: it ends in an operation (%v)", ErrMalformed, op.Kind)
	}
	op.raw = whole[:len(whole)-len(r.rest)]
	return true, nil
}

func (r *Reader) logOp(op *Op, flags byte) error {
	switch op.Kind {
	case storage.Create:
		op.Label = r.bytes()
	case storage.Append, storage.Repair:
		return r.records(&op.Records, flags)
	case storage.Remove:
		op.ranges = r.take(int(r.u32()) * rangeSize)
	case storage.TruncateBefore, storage.TruncateAfter:
		op.Seq = r.u64()
	case storage.Drop, storage.Accept:
	default:
		return fmt.Errorf("%w: operation of kind %d", ErrMalformed, op.Kind)
	}
	return nil
}

// records decodes records and validates their lengths, so that later code need not.
func (r *Reader) records(records *Records, flags byte) error {
	records.Count = int(r.u32())
	records.first = r.u64()
	if flags&flagSparse != 0 {
		records.seqs = r.take(8 * records.Count)
	}
	if flags&flagOutOfLine != 0 {
		r.outOfLine(records)
		records.Place.Linked = flags&flagLinked != 0
		records.Place.HeaderSynced = flags&flagHeaderSynced != 0
		return nil
	}
	records.bytes = r.bytes()
	if r.bad || r.known {
		return nil
	}
	rest := records.bytes
	for range records.Count {
		size, ok := RecordSize(rest)
		if !ok {
			return fmt.Errorf("%w: a record is cut off", ErrMalformed)
		}
		rest = rest[size:]
	}
	if len(rest) != 0 {
		return fmt.Errorf("%w: %d bytes after the last record", ErrMalformed, len(rest))
	}
	return nil
}

// take consumes n bytes, or returns nil if fewer remain.
func (r *Reader) take(n int) []byte {
	if r.bad || n < 0 || n > len(r.rest) {
		r.bad = true
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *Reader) u32() uint32 {
	if b := r.take(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

func (r *Reader) u64() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *Reader) bytes() []byte { return r.take(int(r.u32())) }

func (r *Records) seq(i int) uint64 {
	if r.seqs != nil {
		return binary.LittleEndian.Uint64(r.seqs[8*i:])
	}
	return r.first + uint64(i)
}

// All iterates over the sequence and encoding of each record that is in the frame.
func (r *Records) All() iter.Seq2[uint64, []byte] {
	return func(yield func(uint64, []byte) bool) {
		rest := r.bytes
		for i := range r.Count {
			size, _ := RecordSize(rest)
			if !yield(r.seq(i), rest[:size:size]) {
				return
			}
			rest = rest[size:]
		}
	}
}

// Ranges iterates over the ranges of a removal.
func (op *Op) Ranges() iter.Seq[storage.Range] {
	return func(yield func(storage.Range) bool) {
		for b := op.ranges; len(b) > 0; b = b[rangeSize:] {
			if !yield(storage.Range{First: binary.LittleEndian.Uint64(b), Last: binary.LittleEndian.Uint64(b[8:])}) {
				return
			}
		}
	}
}

// Bytes returns the encoded size of the records.
func (r *Records) Bytes() int {
	if r.Place == nil {
		return len(r.bytes)
	}
	sum := 0
	for _, size := range r.Sizes() {
		sum += size
	}
	return sum
}
