package hashtable

// Table maps hashes to non-zero references by extendible hashing: the top bits of a hash select a shard, and a full
// shard is split in two. It is not safe for concurrent use.
type Table struct {
	// Hash returns the hash under which a stored reference was added.
	Hash func(ref uint32) uint64

	shards []*shard // by the top bits of the hash; a shard may fill several adjacent positions
	depth  uint8    // number of those bits
}

// shard is an open-addressing table with linear probing.
type shard struct {
	refs  []uint32 // 0: free slot
	tags  []uint8  // 8 bits of each hash, which rule out most mismatches without a look at the key
	count int
	depth uint8 // number of top hash bits that all its entries share
}

// Shard sizes, in slots.
const (
	minShard   = 8
	maxShard   = 1 << 10 // a full shard of this size is split
	splitShard = maxShard / 4 * 3
)

func newShard(slots int, depth uint8) *shard {
	return &shard{refs: make([]uint32, slots), tags: make([]uint8, slots), depth: depth}
}

func (t *Table) shard(hash uint64) *shard {
	return t.shards[hash>>(64-t.depth)] // a shift by 64 gives 0
}

// home returns the first slot to probe for a hash.
func (s *shard) home(hash uint64) int { return int(uint64(uint32(hash)) * uint64(len(s.refs)) >> 32) }

func (s *shard) next(i int) int {
	if i++; i < len(s.refs) {
		return i
	}
	return 0
}

// distance returns the number of probes from one slot to another.
func (s *shard) distance(from, to int) int {
	if to >= from {
		return to - from
	}
	return to - from + len(s.refs)
}

func tagOf(hash uint64) uint8 { return uint8(hash >> 32) }

// Find offers match the references that may have this hash, and returns the first that it accepts, or 0.
func (t *Table) Find(hash uint64, match func(ref uint32) bool) uint32 {
	if len(t.shards) == 0 {
		return 0
	}
	s, tag := t.shard(hash), tagOf(hash)
	for i := s.home(hash); s.refs[i] != 0; i = s.next(i) {
		if s.tags[i] == tag && match(s.refs[i]) {
			return s.refs[i]
		}
	}
	return 0
}

// Add inserts a reference that is not in the table.
func (t *Table) Add(hash uint64, ref uint32) {
	if len(t.shards) == 0 {
		t.shards = []*shard{newShard(minShard, 0)}
	}
	s := t.shard(hash)
	for s.count >= len(s.refs)*3/4 {
		t.grow(s, hash)
		s = t.shard(hash)
	}
	s.put(hash, ref)
}

func (s *shard) put(hash uint64, ref uint32) {
	i := s.home(hash)
	for s.refs[i] != 0 {
		i = s.next(i)
	}
	s.refs[i], s.tags[i] = ref, tagOf(hash)
	s.count++
}

// grow enlarges or splits the full shard of a hash.
func (t *Table) grow(s *shard, hash uint64) {
	if slots := len(s.refs); slots < maxShard {
		if slots&(slots-1) == 0 { // there is one size between two powers of two
			slots = slots / 2 * 3
		} else {
			slots = slots / 3 * 4
		}
		larger := newShard(slots, s.depth)
		s.each(func(ref uint32) { larger.put(t.Hash(ref), ref) })
		*s = *larger
		return
	}
	if s.depth == t.depth {
		shards := make([]*shard, 0, 2*len(t.shards))
		for _, each := range t.shards {
			shards = append(shards, each, each)
		}
		t.shards = shards
		t.depth++
	}
	depth := s.depth + 1
	halves := [2]*shard{newShard(splitShard, depth), newShard(splitShard, depth)}
	s.each(func(ref uint32) {
		h := t.Hash(ref)
		halves[h>>(64-depth)&1].put(h, ref)
	})
	positions := 1 << (t.depth - s.depth)
	first := int(hash>>(64-t.depth)) &^ (positions - 1)
	for i := range positions {
		t.shards[first+i] = halves[i/(positions/2)]
	}
}

func (s *shard) each(visit func(ref uint32)) {
	for _, ref := range s.refs {
		if ref != 0 {
			visit(ref)
		}
	}
}

// Remove deletes a reference that is in the table.
func (t *Table) Remove(hash uint64, ref uint32) {
	s := t.shard(hash)
	i := s.home(hash)
	for s.refs[i] != ref {
		i = s.next(i)
	}
	s.count--
	// Later entries of the cluster shift into the hole, unless that would put them before their home slot.
	for j := s.next(i); s.refs[j] != 0; j = s.next(j) {
		if home := s.home(t.Hash(s.refs[j])); s.distance(home, j) >= s.distance(i, j) {
			s.refs[i], s.tags[i] = s.refs[j], s.tags[j]
			i = j
		}
	}
	s.refs[i] = 0
}

// Bytes returns the memory that the table's slots occupy.
func (t *Table) Bytes() (bytes int) {
	for i, s := range t.shards {
		if i == 0 || s != t.shards[i-1] {
			bytes += 4*cap(s.refs) + cap(s.tags)
		}
	}
	return bytes
}
