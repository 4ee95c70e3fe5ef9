package engine

import "encoding/binary"

// names are byte strings in a few large pieces of memory. A place of one is its page, and where it begins there. The subjects of a stream
// mostly begin alike, so a name is kept without what it has in common with the first one of its page, the stem.
type names struct {
	pages []namesPage
	spare []uint32 // pages that are free
	open  uint32   // the page that is written to
	bytes int      // of all names in full, each with nameOverhead
}

// namesPage has for each name three varints, then the rest of it: the bits in which its number differs from that of the stem, how many bytes of the stem it begins with, and
// how many follow.
type namesPage struct {
	text []byte
	stem []byte // part of text, or of what it was before it grew
	base uint32 // the number of the stem
	live int    // bytes of text that are in use
}

const (
	pageBits     = 16
	pageBytes    = 1 << pageBits
	nameOverhead = 5 // about what the log of checkpoints needs besides a name
)

// cut reads the name that begins at an offset: its number, its two parts, and how many bytes it takes there.
func (p *namesPage) cut(at int) (number uint32, shared, rest []byte, taken int) {
	text := p.text[at:]
	var head [3]uint64
	for i := range head {
		value, size := binary.Uvarint(text[taken:])
		head[i], taken = value, taken+size
	}
	rest = text[taken:][:head[2]]
	return uint32(head[0]) ^ p.base, p.stem[:head[1]], rest, taken + len(rest)
}

// put appends a name and returns where it begins.
func (p *namesPage) put(number uint32, name []byte) (at int) {
	shared := 0
	for shared < min(len(name), len(p.stem)) && name[shared] == p.stem[shared] {
		shared++
	}
	if at = len(p.text); at == 0 {
		p.base = number
	}
	p.text = binary.AppendUvarint(p.text, uint64(number^p.base))
	p.text = binary.AppendUvarint(p.text, uint64(shared))
	p.text = binary.AppendUvarint(p.text, uint64(len(name)-shared))
	p.text = append(p.text, name[shared:]...)
	if at == 0 {
		p.stem = p.text[len(p.text)-len(name):]
	}
	p.live += len(p.text) - at
	return at
}

// takes reports whether there is room for a name. An empty page takes any.
func (p *namesPage) takes(name []byte) bool {
	return len(p.text) == 0 || len(p.text)+3*binary.MaxVarintLen32+len(name) <= pageBytes
}

// appendAt appends the name at a place.
func (n *names) appendAt(dst []byte, place uint32) []byte {
	_, shared, rest, _ := n.pages[place>>pageBits].cut(int(place % pageBytes))
	return append(append(dst, shared...), rest...)
}

// add keeps a name and returns its place.
func (n *names) add(number uint32, name []byte, s *subjects) uint32 {
	if len(n.pages) == 0 || !n.pages[n.open].takes(name) {
		full := n.open
		n.turn()
		n.tidy(full, s)
		if !n.pages[n.open].takes(name) {
			n.turn()
		}
	}
	n.bytes += nameOverhead + len(name)
	return n.open<<pageBits | uint32(n.pages[n.open].put(number, name))
}

// turn opens an empty page.
func (n *names) turn() {
	if last := len(n.spare) - 1; last >= 0 {
		n.open = n.spare[last]
		n.spare = n.spare[:last]
		return
	}
	n.open = uint32(len(n.pages))
	n.pages = append(n.pages, namesPage{})
	if n.open > 0 { // the stream has many: append would make a page larger than it gets
		n.pages[n.open].text = make([]byte, 0, pageBytes)
	}
}

// remove gives the room of a name back.
func (n *names) remove(place uint32, s *subjects) {
	p := &n.pages[place>>pageBits]
	_, shared, rest, taken := p.cut(int(place % pageBytes))
	p.live -= taken
	n.bytes -= nameOverhead + len(shared) + len(rest)
	n.tidy(place>>pageBits, s)
}

// tidy frees a page of which little is in use: what is left of it moves to the open one.
func (n *names) tidy(page uint32, s *subjects) {
	old := n.pages[page]
	if page == n.open || old.text == nil || old.live > len(old.text)/4 {
		return
	}
	n.pages[page] = namesPage{}
	var name []byte
	for at := 0; old.live > 0; {
		number, shared, rest, taken := old.cut(at)
		if e := s.entry(number); e.name == page<<pageBits|uint32(at) && s.keeps(number) {
			name = append(append(name[:0], shared...), rest...)
			n.bytes -= nameOverhead + len(name)
			e.name = n.add(number, name, s)
			old.live -= taken
		}
		at += taken
	}
	n.spare = append(n.spare, page)
}
