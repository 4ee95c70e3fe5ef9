package natsstore

import (
	"encoding/binary"
	"errors"
	"hash"
)

// A record has, in little endian: its length (4 bytes), the sequence (8), the time (8), the subject's length (2), the
// subject, optionally the header's length (4) and the header, the payload, and a checksum (8).
const (
	recordHead   = 4 + 8 + 8 + 2
	checksumSize = 8
	hasHeader    = 1 << 31 // in the length
	erasedBit    = 1 << 63 // in the sequence
	tombstoneBit = 1 << 62 // in the sequence
)

// Errors of [ParseRecord].
var (
	ErrShortRecord = errors.New("the record extends past the end of the file")
	ErrBadRecord   = errors.New("the record's lengths are invalid")
)

var errChecksum = errors.New("the record's checksum does not match")

// RecordKind is the type of a record.
type RecordKind uint8

// The kinds of records.
const (
	Message   RecordKind = iota
	Erased               // stands in place of a message that was erased, or never stored
	Tombstone            // removes an earlier message
)

// Record is an entry of a block. Its slices point into the block.
type Record struct {
	Kind                     RecordKind
	Seq                      uint64
	Time                     int64 // Unix nanoseconds; 0 in some erased records
	Subject, Header, Payload []byte
	// Size is the length in the block, which is also what the message counts for in its stream's size.
	Size int
}

// ParseRecord decodes the record at the start of data, without verifying its checksum.
func ParseRecord(data []byte) (Record, error) {
	if len(data) < recordHead {
		return Record{}, ErrShortRecord
	}
	le := binary.LittleEndian
	length, seq, subject := le.Uint32(data), le.Uint64(data[4:]), int(le.Uint16(data[20:]))
	r := Record{
		Seq: seq &^ (erasedBit | tombstoneBit), Time: int64(le.Uint64(data[12:])), Size: int(length &^ hasHeader),
	}
	if r.Size < recordHead+subject+checksumSize {
		return Record{}, ErrBadRecord
	}
	if r.Size > len(data) {
		return Record{}, ErrShortRecord
	}
	r.Subject, r.Payload = data[recordHead:recordHead+subject], data[recordHead+subject:r.Size-checksumSize]
	if length&hasHeader != 0 {
		if len(r.Payload) < 4 || uint64(le.Uint32(r.Payload)) > uint64(len(r.Payload)-4) {
			return Record{}, ErrBadRecord
		}
		end := 4 + int(le.Uint32(r.Payload))
		r.Header, r.Payload = r.Payload[4:end], r.Payload[end:]
	}
	switch {
	case seq&tombstoneBit != 0:
		r.Kind = Tombstone
	case seq&erasedBit != 0 || seq == 0:
		r.Kind = Erased
	}
	return r, nil
}

// parseVerified is ParseRecord with the checksum, which covers all but the lengths.
func parseVerified(data []byte, sum hash.Hash64) (Record, error) {
	r, err := ParseRecord(data)
	if err != nil {
		return r, err
	}
	sum.Reset()
	sum.Write(data[4:20])
	sum.Write(r.Subject)
	sum.Write(r.Header)
	sum.Write(r.Payload)
	if sum.Sum64() != binary.LittleEndian.Uint64(data[r.Size-checksumSize:]) {
		return r, errChecksum
	}
	return r, nil
}

// A record's time lies between 2015 and 2100, in Unix nanoseconds, unless it is 0.
const (
	earliestTime = 1_420_070_400e9
	latestTime   = 4_102_444_800e9
)

// nextValid returns the offset of the first intact record at or after from, or the length of the block. It computes
// checksums only where the other fields are plausible, so that the search stays fast.
func nextValid(block []byte, from int, sum hash.Hash64) int {
	for at := from; at+recordHead+checksumSize <= len(block); at++ {
		r, err := ParseRecord(block[at:])
		timeless := r.Time == 0 && r.Kind != Message && r.Seq != 0
		if err != nil || !timeless && (r.Time < earliestTime || r.Time > latestTime) {
			continue
		}
		if _, err := parseVerified(block[at:], sum); err == nil {
			return at
		}
	}
	return len(block)
}
