package rowstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sort"

	"github.com/trellismq/trellis/sdk/storage"
)

// ranges is a sorted list of disjoint, non-adjacent ranges of sequences.
type ranges []storage.Range

// from returns the ranges that end at or above a sequence.
func (list ranges) from(seq uint64) ranges {
	return list[sort.Search(len(list), func(i int) bool { return list[i].Last >= seq }):]
}

func (list ranges) contains(seq uint64) bool { return list.overlaps(seq, seq) }

func (list ranges) overlaps(first, last uint64) bool {
	rest := list.from(first)
	return len(rest) > 0 && rest[0].First <= last
}

// above returns the first sequence at or above seq that is in no range.
func (list ranges) above(seq uint64) uint64 {
	if rest := list.from(seq); len(rest) > 0 && rest[0].First <= seq {
		return rest[0].Last + 1
	}
	return seq
}

// below returns the last sequence at or below seq that is in no range.
func (list ranges) below(seq uint64) uint64 {
	if rest := list.from(seq); len(rest) > 0 && rest[0].First <= seq {
		return rest[0].First - 1
	}
	return seq
}

// union returns the union of both lists. It sorts other in place, and does not modify list, which readers may share.
func (list ranges) union(other []storage.Range) ranges {
	slices.SortFunc(other, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
	var all ranges
	for len(list) > 0 || len(other) > 0 {
		var r storage.Range
		if len(other) == 0 || len(list) > 0 && list[0].First < other[0].First {
			r, list = list[0], list[1:]
		} else {
			r, other = other[0], other[1:]
		}
		if last := len(all) - 1; last >= 0 && r.First <= all[last].Last+1 {
			all[last].Last = max(all[last].Last, r.Last)
		} else {
			all = append(all, r)
		}
	}
	return all
}

// encode writes two varints for each range: its distance from the end of the one before, and its length less one.
func (list ranges) encode() []byte {
	var b []byte
	end := uint64(0)
	for _, r := range list {
		b = binary.AppendUvarint(binary.AppendUvarint(b, r.First-end), r.Last-r.First)
		end = r.Last
	}
	return b
}

var errRanges = errors.New("malformed list of ranges")

// decodeRanges reads what encode wrote. Sequences are from 1 to MaxSequence.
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

// with adds a sequence.
func (list ranges) with(seq uint64) ranges {
	i := 0
	for i < len(list) && list[i].Last+1 < seq {
		i++
	}
	switch {
	case i == len(list) || seq+1 < list[i].First:
		return slices.Insert(list, i, storage.Range{First: seq, Last: seq})
	case seq < list[i].First:
		list[i].First = seq
	case seq > list[i].Last:
		list[i].Last = seq
		if i+1 < len(list) && list[i+1].First == seq+1 {
			list[i].Last = list[i+1].Last
			return slices.Delete(list, i+1, i+2)
		}
	}
	return list
}

// without removes a range.
func (list ranges) without(gone storage.Range) ranges {
	var kept ranges
	for _, r := range list {
		if r.First < gone.First {
			kept = append(kept, storage.Range{First: r.First, Last: min(r.Last, gone.First-1)})
		}
		if r.Last > gone.Last {
			kept = append(kept, storage.Range{First: max(r.First, gone.Last+1), Last: r.Last})
		}
	}
	return kept
}
