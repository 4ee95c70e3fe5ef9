package format

import (
	"encoding/binary"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/internal/base/varint"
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
	b = varint.AppendPrefixed(b, r.Subject)
	b = varint.AppendPrefixed(b, r.Header)
	w.raw = varint.AppendPrefixed(b, r.Payload)
	w.last = r.Seq
}

// EncodeBlock returns one compressed block with the records, which must ascend.
func EncodeBlock(records []storage.Record) []byte {
	var w blockWriter
	for i := range records {
		w.add(&records[i])
	}
	//lint:ignore SA1019 the stored format requires S2
	return s2.Encode(nil, w.raw)
}

// DecodeBlock decompresses a block, which it does not keep. count is the expected number of records, or 0.
func DecodeBlock(stored []byte, count int) (*Block, error) {
	raw, err := unpack(stored)
	if err != nil {
		return nil, err
	}
	count = min(count, len(raw))
	d := newDecoder(raw)
	b := &Block{raw: raw, time: d.Int(), seqs: make([]uint64, 0, count), offsets: make([]uint32, 0, count)}
	for seq := uint64(0); len(d.Rest()) > 0; {
		step := d.Uint()
		d.require(step > 0)
		seq = d.seqAfter(seq, step)
		b.seqs = append(b.seqs, seq)
		b.offsets = append(b.offsets, uint32(len(raw)-len(d.Rest())))
		d.record(new(storage.Record))
	}
	return b, d.finish()
}

// record reads the fields that follow a record's sequence. The time is relative.
func (d *decoder) record(r *storage.Record) {
	r.Time = d.Int()
	r.Sum = d.Fixed32()
	r.Subject = d.Prefixed()
	r.Header = d.Prefixed()
	r.Payload = d.Prefixed()
}

// Seqs returns the sequences of the records.
func (b *Block) Seqs() []uint64 { return b.seqs }

// Record returns the record at an index. It points into the block.
func (b *Block) Record(i int) storage.Record {
	r := storage.Record{Seq: b.seqs[i]}
	d := newDecoder(b.raw[b.offsets[i]:])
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
