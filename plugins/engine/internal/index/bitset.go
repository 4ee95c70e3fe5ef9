package index

// bitset is a set of subject IDs. The zero value is empty.
type bitset []uint64

func (b bitset) has(id SubjectID) bool { return int(id/64) < len(b) && b[id/64]&(1<<(id%64)) != 0 }

func (b *bitset) add(id SubjectID) {
	for int(id/64) >= len(*b) {
		*b = append(*b, 0)
	}
	(*b)[id/64] |= 1 << (id % 64)
}

func (b bitset) remove(id SubjectID) {
	if int(id/64) < len(b) {
		b[id/64] &^= 1 << (id % 64)
	}
}
