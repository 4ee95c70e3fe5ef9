package frame

import (
	"encoding/binary"
	"errors"

	"github.com/trellismq/trellis/sdk/storage"
)

// ErrMalformed: bytes that are no frame.
var ErrMalformed = errors.New("malformed frame")

// A frame is its length (u32, what follows), then operations: kind (u8), flags (u8), and what the kind needs.
const (
	lengthSize = 4
	logSize    = len(storage.LogID{})
	rangeSize  = 16
)

// The flags.
const (
	flagSparse   = 1 << iota // records: the sequences are listed, they are not a row
	flagErase                // remove
	flagPlaced               // append: the records are in the file of a segment
	flagCompress             // append
)

// Op is one operation as a frame holds it. Its slices point into the frame.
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

// Raw is the operation as the frame has it.
func (op *Op) Raw() []byte { return op.raw }

// Records are those of an operation, one behind the other.
type Records struct {
	Count int
	Place *Place // nil if the frame has them
	first uint64
	seqs  []byte // u64 each, nil if they are a row
	bytes []byte
	sizes []byte // u32 each, if they lie elsewhere
}

// Append appends a batch to a buffer.
func Append(b []byte, batch *storage.Batch) []byte {
	b, start := Begin(b)
	for i := range batch.Ops {
		b = appendOp(b, &batch.Ops[i])
	}
	End(b, start)
	return b
}

// Begin begins a frame at the end of a buffer. Operations are appended to what it returns, and then comes End.
func Begin(b []byte) (begun []byte, start int) { return append(b, 0, 0, 0, 0), len(b) }

// End writes down how long a frame became.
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

// sparse tells whether the sequences of records are more than their first and their count tell.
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

// Size is an upper bound of what [Append] appends for a batch.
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
