package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/sdk/storage"
)

// Errors of decoding.
var (
	ErrChecksum  = errors.New("wrong checksum")
	ErrMalformed = errors.New("malformed data")
)

// maxUnpacked bounds the decompressed size of a block or table, in bytes.
const maxUnpacked = 1 << 29

// Section is a compressed part of an object.
type Section struct {
	Offset, Length uint64
	Sum            uint32 // CRC-32C of the compressed bytes
}

// End returns the offset after the section.
func (s Section) End() uint64 { return s.Offset + s.Length }

// Verify checks that stored are the bytes of the section.
func (s Section) Verify(stored []byte) error {
	if uint64(len(stored)) != s.Length || checksum(stored) != s.Sum {
		return ErrChecksum
	}
	return nil
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// unpack decompresses into new memory.
func unpack(stored []byte) ([]byte, error) {
	size, err := s2.DecodedLen(stored)
	if err != nil || size > maxUnpacked {
		return nil, fmt.Errorf("%w: invalid length", ErrMalformed)
	}
	raw, err := s2.Decode(nil, stored)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return raw, nil
}

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func appendRange(b []byte, r storage.Range) []byte { return appendUints(b, r.First, r.Last-r.First) }

func appendRanges(b []byte, ranges Ranges) []byte {
	b = appendUints(b, uint64(len(ranges)))
	previous := uint64(0)
	for _, r := range ranges {
		b = appendUints(b, r.First-previous, r.Last-r.First)
		previous = r.Last
	}
	return b
}

func appendSection(b []byte, s Section) []byte {
	return binary.LittleEndian.AppendUint32(appendUints(b, s.Offset, s.Length), s.Sum)
}

func flag(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

// decoder reads fields. After the first invalid one, it returns zeros and has no more input.
type decoder struct{ varint.Reader }

func newDecoder(data []byte) decoder { return decoder{varint.NewReader(data)} }

func (d *decoder) require(holds bool) {
	if !holds {
		d.Fail()
	}
}

// finish returns an error unless all input was read and is valid.
func (d *decoder) finish() error {
	if d.Failed() || len(d.Rest()) > 0 {
		return ErrMalformed
	}
	return nil
}

func (d *decoder) log() (id storage.LogID) {
	copy(id[:], d.Bytes(uint64(len(id))))
	return id
}

// seqAfter returns previous plus step, which must be a sequence.
func (d *decoder) seqAfter(previous, step uint64) uint64 {
	d.require(previous <= storage.MaxSequence && step <= storage.MaxSequence-previous)
	return previous + step
}

// span reads a range that begins above previous.
func (d *decoder) span(previous uint64) (r storage.Range) {
	r.First = d.seqAfter(previous, d.Uint())
	r.Last = d.seqAfter(r.First, d.Uint())
	d.require(r.First > previous)
	return r
}

func (d *decoder) ranges() (ranges Ranges) {
	previous := uint64(0)
	for n := d.Uint(); n > 0 && !d.Failed(); n-- {
		r := d.span(previous)
		d.require(previous == 0 || r.First > previous+1)
		ranges = append(ranges, r)
		previous = r.Last
	}
	return ranges
}

func (d *decoder) section() Section {
	s := Section{Offset: d.Uint(), Length: d.Uint(), Sum: d.Fixed32()}
	d.require(s.Offset < 1<<40 && s.Length > 0 && s.Length < 2*maxUnpacked)
	return s
}
