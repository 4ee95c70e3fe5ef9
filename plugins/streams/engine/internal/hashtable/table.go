package hashtable

import (
	"math/bits"
	"slices"
)

// Table maps hashes to non-zero references by extendible hashing: the top bits of a hash select a shard, and a full
// shard is split in two. A few references may share a hash. A Table is not safe for concurrent use.
type Table struct {
	// Hash returns the hash under which a stored reference was added. Only a split calls it.
	Hash func(ref uint32) uint64
	// Bound, if set, is an upper bound of the entries of a bulk load. The first split then makes enough shards for that
	// many, so that no further split has to look at keys.
	Bound int

	shards []*shard // by the top bits of the hash; a shard may fill several adjacent positions
	depth  uint8    // number of those bits
}

// shard is an open-addressing table with linear probing.
type shard struct {
	slots []slot
	count int
	depth uint8 // number of top hash bits that all its entries share
}

// slot is an entry in six bytes. The tag determines the entry's home slot, so a shard can grow and close holes without
// looking at keys, and it rules out most mismatches.
type slot struct {
	tag       uint16 // the low bits of the hash
	low, high uint16 // the reference; 0: the slot is free
}

func (s slot) ref() uint32 { return uint32(s.low) | uint32(s.high)<<16 }

// Shard sizes, in slots.
const (
	minShard = 8
	maxShard = 1 << 10 // a full shard of this size is split
)

// newShard returns a shard that count entries fill to at most two thirds.
func newShard(count int, depth uint8) *shard {
	slots := slices.Grow([]slot(nil), min(max(count*3/2, minShard), maxShard))
	return &shard{slots: slots[:min(cap(slots), maxShard)], depth: depth} // use all that the allocator gives
}

func (s *shard) full() bool { return s.count >= len(s.slots)*5/6 }

func (t *Table) shard(hash uint64) *shard {
	return t.shards[hash>>(64-t.depth)] // a shift by 64 gives 0
}

// home returns the first slot to probe for a tag.
func (s *shard) home(tag uint16) int { return int(tag) * len(s.slots) >> 16 }

func (s *shard) next(i int) int {
	if i++; i < len(s.slots) {
		return i
	}
	return 0
}

// distance returns the number of probes from one slot to another.
func (s *shard) distance(from, to int) int {
	if to >= from {
		return to - from
	}
	return to - from + len(s.slots)
}

// Find offers match the references that may have this hash, and returns the first that it accepts, or 0.
func (t *Table) Find(hash uint64, match func(ref uint32) bool) uint32 {
	if len(t.shards) == 0 {
		return 0
	}
	s, tag := t.shard(hash), uint16(hash)
	for i := s.home(tag); ; i = s.next(i) {
		if ref := s.slots[i].ref(); ref == 0 || s.slots[i].tag == tag && match(ref) {
			return ref
		}
	}
}

// Add inserts a reference that is not in the table.
func (t *Table) Add(hash uint64, ref uint32) {
	if len(t.shards) == 0 {
		t.shards = []*shard{newShard(0, 0)}
	}
	s := t.shard(hash)
	for ; s.full(); s = t.shard(hash) {
		if len(s.slots) < maxShard {
			*s = *shardOf(s.slots, s.count, s.depth)
		} else if t.depth == 0 && t.Bound > 2*maxShard {
			t.fanOut(t.Bound, 0)
		} else {
			t.split(s, hash)
		}
	}
	s.put(slot{uint16(hash), uint16(ref), uint16(ref >> 16)})
}

// Reserve makes room for n entries in an empty table.
func (t *Table) Reserve(n int) {
	if n > maxShard {
		t.fanOut(n, n)
	}
}

// fanOut replaces the only shard, if any, with enough shards for bound entries, and sizes them for expected entries.
func (t *Table) fanOut(bound, expected int) {
	old := t.shards
	t.depth = uint8(bits.Len(uint(bound / (maxShard * 3 / 4))))
	t.shards = make([]*shard, 1<<t.depth)
	for i := range t.shards {
		t.shards[i] = newShard(expected>>t.depth*7/8, t.depth) // about three quarters full in the end
	}
	for _, s := range old {
		for _, entry := range s.slots {
			if ref := entry.ref(); ref != 0 {
				t.Add(t.Hash(ref), ref)
			}
		}
	}
}

// shardOf returns a new shard with the count entries that are among some slots.
func shardOf(slots []slot, count int, depth uint8) *shard {
	s := newShard(count, depth)
	for _, entry := range slots {
		if entry.ref() != 0 {
			s.put(entry)
		}
	}
	return s
}

func (s *shard) put(entry slot) {
	i := s.home(entry.tag)
	for s.slots[i].ref() != 0 {
		i = s.next(i)
	}
	s.slots[i] = entry
	s.count++
}

// split replaces the shard of a hash with two.
func (t *Table) split(s *shard, hash uint64) {
	if s.depth == t.depth {
		shards := make([]*shard, 0, 2*len(t.shards))
		for _, each := range t.shards {
			shards = append(shards, each, each)
		}
		t.shards = shards
		t.depth++
	}
	depth := s.depth + 1
	var sides [2][maxShard]slot
	var counts [2]int
	for _, entry := range s.slots {
		if entry.ref() != 0 {
			side := t.Hash(entry.ref()) >> (64 - depth) & 1
			sides[side][counts[side]] = entry
			counts[side]++
		}
	}
	positions := 1 << (t.depth - depth) // of each half
	first := int(hash>>(64-t.depth)) &^ (2*positions - 1)
	for side, count := range counts {
		half := shardOf(sides[side][:count], count, depth)
		for i := range positions {
			t.shards[first+side*positions+i] = half
		}
	}
}

// Remove deletes a reference that is in the table.
func (t *Table) Remove(hash uint64, ref uint32) {
	s := t.shard(hash)
	i := s.home(uint16(hash))
	for s.slots[i].ref() != ref {
		i = s.next(i)
	}
	s.count--
	// Later entries of the cluster shift into the hole, unless that would put them before their home slot.
	for j := s.next(i); s.slots[j].ref() != 0; j = s.next(j) {
		if s.distance(s.home(s.slots[j].tag), j) >= s.distance(i, j) {
			s.slots[i], i = s.slots[j], j
		}
	}
	s.slots[i] = slot{}
}

// Bytes returns the memory that the table's slots occupy.
func (t *Table) Bytes() (bytes int) {
	for i, s := range t.shards {
		if i == 0 || s != t.shards[i-1] {
			bytes += 6 * cap(s.slots)
		}
	}
	return bytes
}
