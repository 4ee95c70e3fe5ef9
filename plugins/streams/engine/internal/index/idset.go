package index

import (
	"iter"
	"math/bits"
	"slices"
)

// bitset is a set of subject IDs with one bit for each ID up to the highest.
type bitset []uint32

const wordBits = 32

func (b bitset) has(id SubjectID) bool {
	return int(id/wordBits) < len(b) && b[id/wordBits]&(1<<(id%wordBits)) != 0
}

func (b *bitset) add(id SubjectID) {
	if missing := int(id/wordBits) + 1 - len(*b); missing > 0 {
		*b = append(*b, make(bitset, missing)...)
	}
	(*b)[id/wordBits] |= 1 << (id % wordBits)
}

func (b bitset) remove(id SubjectID) {
	if int(id/wordBits) < len(b) {
		b[id/wordBits] &^= 1 << (id % wordBits)
	}
}

// idSet is a set of subject IDs that is either a sorted array or a bitset, whichever is smaller. So its memory, and
// the time to list it, are proportional to its size. The zero value is empty.
type idSet struct {
	data  []uint32
	count uint32
	dense bool // data is a bitset
}

// denseSlack is how many words larger than the array a bitset may be, as its lookups are faster. A bitset turns back
// into an array only at twice the size at which it was chosen.
const denseSlack = 16

func (s *idSet) len() int { return int(s.count) }

func (s *idSet) has(id SubjectID) bool {
	if s.dense {
		return bitset(s.data).has(id)
	}
	_, found := slices.BinarySearch(s.data, uint32(id))
	return found
}

// add inserts an ID, if it is missing.
func (s *idSet) add(id SubjectID) {
	if s.dense && int(id/wordBits) > 2*(s.len()+denseSlack) {
		s.convert(false)
	}
	if s.dense {
		if b := (*bitset)(&s.data); !b.has(id) {
			b.add(id)
			s.count++
		}
		return
	}
	i := len(s.data)
	if i > 0 && s.data[i-1] >= uint32(id) {
		if i, _ = slices.BinarySearch(s.data, uint32(id)); s.data[i] == uint32(id) {
			return
		}
	}
	s.data = slices.Insert(s.data, i, uint32(id))
	if s.count++; int(s.data[s.count-1]/wordBits) <= s.len()+denseSlack {
		s.convert(true)
	}
}

// remove deletes an ID, if it is present.
func (s *idSet) remove(id SubjectID) {
	if s.dense {
		if b := bitset(s.data); b.has(id) {
			b.remove(id)
			if s.count--; len(b) > 2*(s.len()+denseSlack)+1 {
				s.convert(false)
			}
		}
		return
	}
	i, found := slices.BinarySearch(s.data, uint32(id))
	if !found {
		return
	}
	if s.count--; i < s.len()/2 { // move the shorter side
		copy(s.data[1:], s.data[:i])
		s.data = s.data[1:]
	} else {
		s.data = slices.Delete(s.data, i, i+1)
	}
}

func (s *idSet) convert(dense bool) {
	var data []uint32
	for id := range s.from(NoSubject) {
		if dense {
			(*bitset)(&data).add(id)
		} else {
			data = append(data, uint32(id))
		}
	}
	s.data, s.dense = data, dense
}

// from yields the IDs at or above first, in order. The loop must not change the set.
func (s *idSet) from(first SubjectID) iter.Seq[SubjectID] {
	return func(yield func(SubjectID) bool) {
		if !s.dense {
			start, _ := slices.BinarySearch(s.data, uint32(first))
			for _, id := range s.data[start:] {
				if !yield(SubjectID(id)) {
					return
				}
			}
			return
		}
		for i := int(first / wordBits); i < len(s.data); i++ {
			for word := s.data[i]; word != 0; word &= word - 1 {
				if id := SubjectID(i*wordBits + bits.TrailingZeros32(word)); id >= first && !yield(id) {
					return
				}
			}
		}
	}
}

// intersect calls yield for each ID that is in all sets, and reports whether it came to the end. It reorders sets, and
// adds the number of IDs and words that it looked at to *steps.
func intersect(sets []*idSet, steps *uint64, yield func(SubjectID) bool) bool {
	slices.SortFunc(sets, func(a, b *idSet) int { return a.len() - b.len() })
	smallest, others := sets[0], sets[1:]
	offer := func(id SubjectID) bool {
		*steps++
		return slices.ContainsFunc(others, func(s *idSet) bool { return !s.has(id) }) || yield(id)
	}
	if !smallest.dense {
		for _, id := range smallest.data {
			if !offer(SubjectID(id)) {
				return false
			}
		}
		return true
	}
	for i, word := range smallest.data {
		*steps++
		for _, s := range others {
			if s.dense && i < len(s.data) {
				word &= s.data[i]
			} else if s.dense {
				return true
			}
		}
		for ; word != 0; word &= word - 1 {
			if !offer(SubjectID(i*wordBits + bits.TrailingZeros32(word))) {
				return false
			}
		}
	}
	return true
}
