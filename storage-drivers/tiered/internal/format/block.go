package format

import (
	"encoding/binary"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/sdk/storage"
)

// Block is a decompressed run of records of one log. It is immutable.
type Block struct {
	raw     []byte
	time    int64 // to which the times of the records are relative
	seqs    []uint64
	offsets []uint32 // of each record's fields after its sequence
}

// blockWriter collects the records of a block.
type blockWriter struct {
	raw  []byte
	time int64
	last uint64
}

func (w *blockWriter) reset() {
	w.raw = w.raw[:0]
	w.last = 0
}

func (w *blockWriter) add(r *storage.Record) {
	b := w.raw
	if len(b) == 0 {
		w.time = r.Time
		b = binary.AppendVarint(b, r.Time)
	}
	b = binary.AppendUvarint(b, r.Seq-w.last)
	b = binary.AppendVarint(b, r.Time-w.time)
	b = binary.LittleEndian.AppendUint32(b, r.Sum)
	b = appendBytes(b, r.Subject)
	b = appendBytes(b, r.Header)
	w.raw = appendBytes(b, r.Payload)
	w.last = r.Seq
}

// EncodeBlock returns one compressed block with the records, which must ascend.
func EncodeBlock(records []storage.Record) []byte {
	var w blockWriter
	for i := range records {
		w.add(&records[i])
	}
	return s2.Encode(nil, w.raw)
}

// DecodeBlock decompresses a block, which it does not keep. count is the expected number of records, or 0.
func DecodeBlock(stored []byte, count int) (*Block, error) {
	raw, err := unpack(stored)
	if err != nil {
		return nil, err
	}
	count = min(count, len(raw))
	d := decoder{rest: raw}
	b := &Block{raw: raw, time: d.int(), seqs: make([]uint64, 0, count), offsets: make([]uint32, 0, count)}
	for seq := uint64(0); len(d.rest) > 0; {
		step := d.uint()
		d.require(step > 0)
		seq = d.seqAfter(seq, step)
		b.seqs = append(b.seqs, seq)
		b.offsets = append(b.offsets, uint32(len(raw)-len(d.rest)))
		d.record(new(storage.Record))
	}
	return b, d.finish()
}

// record reads the fields that follow a record's sequence. The time is relative.
func (d *decoder) record(r *storage.Record) {
	r.Time = d.int()
	r.Sum = d.sum()
	r.Subject = d.bytes()
	r.Header = d.bytes()
	r.Payload = d.bytes()
}

// Seqs returns the sequences of the records.
func (b *Block) Seqs() []uint64 { return b.seqs }

// Record returns the record at an index. It points into the block.
func (b *Block) Record(i int) storage.Record {
	r := storage.Record{Seq: b.seqs[i]}
	d := decoder{rest: b.raw[b.offsets[i]:]}
	d.record(&r)
	r.Time += b.time
	return r
}

// Find returns the record with a sequence.
func (b *Block) Find(seq uint64) (storage.Record, bool) {
	i, found := slices.BinarySearch(b.seqs, seq)
	if !found {
		return storage.Record{}, false
	}
	return b.Record(i), true
}
