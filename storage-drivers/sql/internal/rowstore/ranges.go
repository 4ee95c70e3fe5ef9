package rowstore

import (
	"encoding/binary"
	"errors"

	"github.com/trellismq/trellis/internal/base/rangeset"
	"github.com/trellismq/trellis/sdk/storage"
)

type ranges = rangeset.Set[storage.Range]

// encodeRanges writes two varints for each range: its distance from the end of the one before, and its length less one.
func encodeRanges(list ranges) []byte {
	var b []byte
	end := uint64(0)
	for _, r := range list {
		b = binary.AppendUvarint(binary.AppendUvarint(b, r.First-end), r.Last-r.First)
		end = r.Last
	}
	return b
}

var errRanges = errors.New("malformed list of ranges")

// decodeRanges reads what encodeRanges wrote. Sequences are from 1 to MaxSequence.
func decodeRanges(b []byte) (ranges, error) {
	var list ranges
	for end := uint64(0); len(b) > 0; {
		distance, n := binary.Uvarint(b)
		if n <= 0 || distance == 0 || distance > storage.MaxSequence-end {
			return nil, errRanges
		}
		first := end + distance
		length, m := binary.Uvarint(b[n:])
		if m <= 0 || length > storage.MaxSequence-first {
			return nil, errRanges
		}
		b, end = b[n+m:], first+length
		list = append(list, storage.Range{First: first, Last: end})
	}
	return list, nil
}
