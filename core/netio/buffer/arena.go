package buffer

// arenaBlock is the minimum size in bytes of an arena's second and later buffers.
const arenaBlock = 64 << 10

// maxArena is the size in bytes from which an arena leaves further slices to the garbage collector, which frees each
// as soon as it is unused.
const maxArena = 4 << 20

// Arena hands out slices that stay in place until Free. The zero value is an empty arena.
type Arena []*Buffer

// Alloc returns an empty slice with a capacity of n bytes.
func (a *Arena) Alloc(n int) []byte {
	last := len(*a) - 1
	if last < 0 || (*a)[last].Available() < n {
		if a.size() >= maxArena {
			return make([]byte, 0, n)
		}
		size := n
		if last >= 0 {
			size = max(n, arenaBlock)
		}
		*a = append(*a, New(size))
		last++
	}
	b := (*a)[last]
	at := len(b.B)
	b.B = b.B[:at+n]
	return b.B[at : at : at+n]
}

func (a *Arena) size() (n int) {
	for _, b := range *a {
		n += cap(b.B)
	}
	return n
}

// Copy returns a copy of b in the arena.
func (a *Arena) Copy(b []byte) []byte { return append(a.Alloc(len(b)), b...) }

// Free releases every slice. The arena can be used again.
func (a *Arena) Free() {
	for _, b := range *a {
		b.Free()
	}
	clear(*a)
	*a = (*a)[:0]
}
