package engine

// table finds numbers by hashes. It grows in small steps: when one of its parts is full, that part alone is split in two, so that
// nobody waits for a million numbers to move.
type table struct {
	hash  func(number uint32) uint64 // of a number that is there
	parts []*tablePart               // by the highest bits of the hash; a part may stand several times in a row
	depth uint8                      // how many bits that are
}

// tablePart is a hash table with open addressing.
type tablePart struct {
	numbers []uint32 // none: free
	tags    []uint8  // some bits of the hashes: most numbers that differ need not be looked at
	count   int
	depth   uint8 // how many bits of their hashes all its numbers have in common
}

const (
	leastPart = 8                // slots
	mostPart  = 1 << 10          // slots of a part that is split when it is full
	splitPart = mostPart / 4 * 3 // slots of its halves
)

func (t *table) part(hash uint64) *tablePart {
	return t.parts[hash>>(64-t.depth)] // a shift by 64 gives 0
}

// slot is where a hash belongs: as far into the part as its lower half is into all numbers of 32 bits.
func (p *tablePart) slot(hash uint64) int {
	return int(uint64(uint32(hash)) * uint64(len(p.numbers)) >> 32)
}

// next is the slot behind another one. Behind the last comes the first.
func (p *tablePart) next(i int) int {
	if i++; i < len(p.numbers) {
		return i
	}
	return 0
}

// distance is how many slots one comes behind another.
func (p *tablePart) distance(from, to int) int {
	if to >= from {
		return to - from
	}
	return to - from + len(p.numbers)
}

func tagOf(hash uint64) uint8 { return uint8(hash >> 32) }

// find returns the number with a hash that is the same as what is looked for, or none.
func (t *table) find(hash uint64, same func(number uint32) bool) uint32 {
	if len(t.parts) == 0 {
		return none
	}
	p := t.part(hash)
	tag := tagOf(hash)
	for i := p.slot(hash); p.numbers[i] != none; i = p.next(i) {
		if p.tags[i] == tag && same(p.numbers[i]) {
			return p.numbers[i]
		}
	}
	return none
}

// add notes a number that is not there.
func (t *table) add(hash uint64, number uint32) {
	if len(t.parts) == 0 {
		t.parts = []*tablePart{newTablePart(leastPart, 0)}
	}
	p := t.part(hash)
	for p.count >= len(p.numbers)*3/4 {
		t.grow(p, hash)
		p = t.part(hash)
	}
	p.put(hash, number)
}

func newTablePart(slots int, depth uint8) *tablePart {
	return &tablePart{numbers: make([]uint32, slots), tags: make([]uint8, slots), depth: depth}
}

func (p *tablePart) put(hash uint64, number uint32) {
	i := p.slot(hash)
	for p.numbers[i] != none {
		i = p.next(i)
	}
	p.numbers[i], p.tags[i] = number, tagOf(hash)
	p.count++
}

// largerPart is how many slots the next larger part has: half as many more, and then a third. So there is one between two powers of two.
func largerPart(slots int) int {
	if slots&(slots-1) == 0 {
		return slots / 2 * 3
	}
	return slots / 3 * 4
}

// grow makes room in a part that is full, to which a hash belongs.
func (t *table) grow(p *tablePart, hash uint64) {
	if len(p.numbers) < mostPart {
		larger := newTablePart(largerPart(len(p.numbers)), p.depth)
		p.each(func(number uint32) { larger.put(t.hash(number), number) })
		*p = *larger
		return
	}
	if p.depth == t.depth {
		parts := make([]*tablePart, 0, 2*len(t.parts))
		for _, each := range t.parts {
			parts = append(parts, each, each)
		}
		t.parts = parts
		t.depth++
	}
	depth := p.depth + 1
	halves := [2]*tablePart{newTablePart(splitPart, depth), newTablePart(splitPart, depth)}
	p.each(func(number uint32) {
		of := t.hash(number)
		halves[of>>(64-depth)&1].put(of, number)
	})
	places := 1 << (t.depth - p.depth)
	first := int(hash>>(64-t.depth)) &^ (places - 1)
	for i := range places {
		t.parts[first+i] = halves[i/(places/2)]
	}
}

func (p *tablePart) each(use func(number uint32)) {
	for _, number := range p.numbers {
		if number != none {
			use(number)
		}
	}
}

// remove forgets a number that is there.
func (t *table) remove(hash uint64, number uint32) {
	p := t.part(hash)
	i := p.slot(hash)
	for p.numbers[i] != number {
		i = p.next(i)
	}
	p.count--
	// What comes behind moves up, unless it would stand before its own place.
	for j := p.next(i); p.numbers[j] != none; j = p.next(j) {
		if home := p.slot(t.hash(p.numbers[j])); p.distance(home, j) >= p.distance(i, j) {
			p.numbers[i], p.tags[i] = p.numbers[j], p.tags[j]
			i = j
		}
	}
	p.numbers[i] = none
}
