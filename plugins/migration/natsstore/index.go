package natsstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
)

// seqSet is a sparse set of sequences: bitmaps of 64, keyed by the sequence divided by 64.
type seqSet map[uint64]uint64

func (s seqSet) add(seq uint64)      { s[seq/64] |= 1 << (seq % 64) }
func (s seqSet) has(seq uint64) bool { return s[seq/64]&(1<<(seq%64)) != 0 }

// index is the content of index.db, which nats-server writes every few minutes and when it stops.
type index struct {
	lastSeq  uint64
	lastTime int64
	blocks   map[uint64]indexedBlock // by number
	deleted  seqSet
	// The number of the last block, and the checksum of its last record. If the block still ends with that, and no
	// later one exists, nothing was written after the index.
	tailBlock    uint64
	tailChecksum uint64
}

// indexedBlock is what the index says about a block.
type indexedBlock struct {
	first, last     uint64 // sequences
	messages, bytes uint64 // without deleted messages
}

const (
	indexMagic      = 11
	maxIndexVersion = 4
	seqSetMagic     = 22
)

// errIndexVersion stops an import, because deletions that only the index records would be undone.
var errIndexVersion = errors.New("it was written by a nats-server later than 2.15")

// decodeIndexFile decrypts and decodes an index.db whose checksum is correct.
func decodeIndexFile(file []byte, key *fileKey) (*index, error) {
	plain, ok := key.open(file[:max(len(file)-checksumSize, 0)])
	if !ok {
		return nil, errors.New("it cannot be decrypted")
	}
	return decodeIndex(plain)
}

func decodeIndex(data []byte) (*index, error) {
	d := decoder{data: data}
	magic, version := d.fixed(1), d.fixed(1)
	if magic != indexMagic || version == 0 {
		return nil, errors.New("it is not an index")
	}
	if version > maxIndexVersion {
		return nil, errIndexVersion
	}
	x := &index{blocks: make(map[uint64]indexedBlock), deleted: make(seqSet)}
	_, _, _, _ = d.uvarint(), d.uvarint(), d.uvarint(), d.varint() // messages, bytes, first sequence and time
	x.lastSeq, x.lastTime = d.uvarint(), d.varint()
	for n := d.uvarint(); n > 0 && !d.failed; n-- {
		skipSubject(&d, version)
	}
	for n := d.uvarint(); n > 0 && !d.failed; n-- {
		x.decodeBlock(&d, version)
	}
	x.tailBlock, x.tailChecksum = d.uvarint(), d.fixed(checksumSize)
	if d.failed {
		return nil, fmt.Errorf("it is malformed at offset %d", d.at)
	}
	return x, nil
}

// skipSubject skips a subject with its number of messages and its first and last block.
func skipSubject(d *decoder, version uint64) {
	if len(d.bytes(d.uvarint())) == 0 {
		return
	}
	if messages, _ := d.uvarint(), d.uvarint(); messages > 1 || version >= 4 {
		d.uvarint()
	}
}

func (x *index) decodeBlock(d *decoder, version uint64) {
	var b indexedBlock
	number := d.uvarint()
	b.bytes = d.uvarint()
	b.first, _, b.last, _ = d.uvarint(), d.varint(), d.uvarint(), d.varint()
	deleted := d.uvarint()
	for range min(version, 3) - 1 { // the counts of TTLs, from version 2, and of schedules, from version 3
		d.uvarint()
	}
	if deleted > 0 {
		x.decodeDeleted(d, b)
	}
	if b.first > 0 && b.last >= b.first && b.last-b.first >= deleted {
		b.messages = b.last - b.first + 1 - deleted
	}
	x.blocks[number] = b
}

// decodeDeleted reads the deleted sequences of a block: bitmaps, each with its first sequence and a tree height.
func (x *index) decodeDeleted(d *decoder, b indexedBlock) {
	magic, version := d.fixed(1), d.fixed(1)
	if magic != seqSetMagic || version < 1 || version > 2 {
		d.failed = true
		return
	}
	words := 64 / version
	bitmaps, _ := d.fixed(4), d.fixed(4)
	for ; bitmaps > 0 && !d.failed; bitmaps-- {
		base := d.fixed(8)
		for bitmap := d.bytes(8 * words); len(bitmap) > 0; bitmap, base = bitmap[8:], base+64 {
			for word := binary.LittleEndian.Uint64(bitmap); word != 0; word &= word - 1 {
				if seq := base + uint64(bits.TrailingZeros64(word)); seq >= b.first && seq <= b.last {
					x.deleted.add(seq)
				}
			}
		}
		d.fixed(2)
	}
}
