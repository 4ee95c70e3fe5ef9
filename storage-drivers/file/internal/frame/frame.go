package frame

import (
	"encoding/binary"
	"errors"

	"github.com/trellismq/trellis/sdk/storage"
)

// ErrMalformed means that bytes are not a valid frame.
var ErrMalformed = errors.New("malformed frame")

// A frame is its length (u32, without these four bytes), then operations: kind (u8), flags (u8), and the fields of that
// kind.
const (
	lengthSize = 4
	logSize    = len(storage.LogID{})
	rangeSize  = 16
)

// The flags of an operation.
const (
	flagSparse       = 1 << iota // append, repair: the sequences are listed, because they have gaps
	flagErase                    // remove
	flagOutOfLine                // append: the records are out of line, in a segment file
	flagCompress                 // append
	flagLinked                   // append out of line: see Place.Linked
	flagHeaderSynced             // likewise Place.HeaderSynced
)

// Op is one decoded operation. Its slices point into the frame.
type Op struct {
	Kind     storage.OpKind
	Log      storage.LogID
	Label    []byte
	Seq      uint64 // of truncations
	Erase    bool
	Compress bool
	Document storage.Document
	Records  Records
	ranges   []byte
	raw      []byte
}

// Raw returns the encoded operation.
func (op *Op) Raw() []byte { return op.raw }

// Records are the encoded records of an operation.
type Records struct {
	Count int
	Place *Place // the location of out-of-line records; nil if they are in the frame
	first uint64
	seqs  []byte // u64 each; nil if the sequences are consecutive
	bytes []byte
	sizes []byte // u32 each, for out-of-line records
}

// Append appends the frame of a batch to a buffer.
func Append(b []byte, batch *storage.Batch) []byte {
	b, start := Begin(b)
	for i := range batch.Ops {
		b = appendOp(b, &batch.Ops[i])
	}
	End(b, start)
	return b
}

// Begin starts a frame at the end of a buffer. The caller appends operations to the result, and then calls End.
func Begin(b []byte) (begun []byte, start int) { return append(b, 0, 0, 0, 0), len(b) }

// End fills in the length of the frame that begins at start.
func End(b []byte, start int) {
	binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start-lengthSize))
}

func appendOp(b []byte, op *storage.Op) []byte {
	flags := byte(0)
	if op.Compress {
		flags |= flagCompress
	}
	if op.Erase {
		flags |= flagErase
	}
	if sparse(op.Records) {
		flags |= flagSparse
	}
	b = append(b, byte(op.Kind), flags)
	switch op.Kind {
	case storage.Put:
		d := &op.Document
		b = binary.LittleEndian.AppendUint64(b, d.Revision)
		b = binary.LittleEndian.AppendUint32(b, d.Sum)
		b = appendBytes(b, d.Key)
		return appendBytes(b, d.Value)
	case storage.Delete:
		return appendBytes(b, op.Document.Key)
	}
	b = append(b, op.Log[:]...)
	switch op.Kind {
	case storage.Create:
		b = binary.LittleEndian.AppendUint32(b, uint32(len(op.Label)))
		b = append(b, op.Label...)
	case storage.Append, storage.Repair:
		b = appendRecords(b, op.Records, flags&flagSparse != 0)
	case storage.Remove:
		b = binary.LittleEndian.AppendUint32(b, uint32(len(op.Ranges)))
		for _, r := range op.Ranges {
			b = binary.LittleEndian.AppendUint64(b, r.First)
			b = binary.LittleEndian.AppendUint64(b, r.Last)
		}
	case storage.TruncateBefore, storage.TruncateAfter:
		b = binary.LittleEndian.AppendUint64(b, op.Seq)
	}
	return b
}

// sparse reports whether the sequences of records have gaps.
func sparse(records []storage.Record) bool {
	n := len(records)
	return n > 0 && records[n-1].Seq-records[0].Seq != uint64(n-1)
}

func appendBytes(b, part []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(part)))
	return append(b, part...)
}

func appendRecords(b []byte, records []storage.Record, sparse bool) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(records)))
	b = binary.LittleEndian.AppendUint64(b, records[0].Seq)
	if sparse {
		for i := range records {
			b = binary.LittleEndian.AppendUint64(b, records[i].Seq)
		}
	}
	length := len(b)
	b = append(b, 0, 0, 0, 0)
	for i := range records {
		b = AppendRecord(b, &records[i])
	}
	binary.LittleEndian.PutUint32(b[length:], uint32(len(b)-length-lengthSize))
	return b
}

// Size returns an upper bound of the bytes that [Append] appends for a batch.
func Size(batch *storage.Batch) int {
	const perOp = 2 + logSize + 8 + 4 + 4 + 8
	size := lengthSize + batch.Size() + perOp*len(batch.Ops)
	for i := range batch.Ops {
		op := &batch.Ops[i]
		size += len(op.Ranges)*rangeSize + len(op.Records)*HeaderSize
		if sparse(op.Records) {
			size += 8 * len(op.Records)
		}
	}
	return size
}
