package index

import "encoding/binary"

// nameArena stores subject names in pages of 64 KiB. An address is a page number and an offset. The subjects of a
// stream tend to share a prefix, so each name omits the prefix that it shares with the first name of its page.
type nameArena struct {
	pages []namePage
	spare []uint32 // numbers of the free pages
	open  uint32   // number of the page that takes new names
	bytes int      // total length of all names
}

// namePage stores each name as three varints and its suffix: the subject ID xor base, the length of the prefix
// shared with stem, and the length of the suffix.
type namePage struct {
	text []byte
	stem []byte    // the first name of the page
	base SubjectID // the ID of that name
	live int       // bytes of text in use
}

const (
	pageBits  = 16
	pageBytes = 1 << pageBits
)

// decode returns the name at an offset in two parts, with its ID and its encoded size.
func (p *namePage) decode(at int) (id SubjectID, prefix, suffix []byte, size int) {
	text := p.text[at:]
	var head [3]uint64
	for i := range head {
		value, n := binary.Uvarint(text[size:])
		head[i], size = value, size+n
	}
	suffix = text[size:][:head[2]]
	return SubjectID(head[0]) ^ p.base, p.stem[:head[1]], suffix, size + len(suffix)
}

// put appends a name and returns its offset.
func (p *namePage) put(id SubjectID, name []byte) (at int) {
	shared := 0
	for shared < min(len(name), len(p.stem)) && name[shared] == p.stem[shared] {
		shared++
	}
	if at = len(p.text); at == 0 {
		p.base = id
	}
	p.text = binary.AppendUvarint(p.text, uint64(id^p.base))
	p.text = binary.AppendUvarint(p.text, uint64(shared))
	p.text = binary.AppendUvarint(p.text, uint64(len(name)-shared))
	p.text = append(p.text, name[shared:]...)
	if at == 0 {
		p.stem = p.text[len(p.text)-len(name):]
	}
	p.live += len(p.text) - at
	return at
}

// fits reports whether the page has room for a name. An empty page takes any name.
func (p *namePage) fits(name []byte) bool {
	return len(p.text) == 0 || len(p.text)+3*binary.MaxVarintLen32+len(name) <= pageBytes
}

// appendAt appends the name at an address to dst.
func (n *nameArena) appendAt(dst []byte, address uint32) []byte {
	_, prefix, suffix, _ := n.pages[address>>pageBits].decode(int(address % pageBytes))
	return append(append(dst, prefix...), suffix...)
}

// add stores a name and returns its address.
func (n *nameArena) add(id SubjectID, name []byte, s *subjectTable) uint32 {
	if len(n.pages) == 0 || !n.pages[n.open].fits(name) {
		full := n.open
		n.openPage()
		n.compact(full, s)
		if !n.pages[n.open].fits(name) {
			n.openPage()
		}
	}
	n.bytes += len(name)
	return n.open<<pageBits | uint32(n.pages[n.open].put(id, name))
}

func (n *nameArena) openPage() {
	if last := len(n.spare) - 1; last >= 0 {
		n.open, n.spare = n.spare[last], n.spare[:last]
		return
	}
	n.open = uint32(len(n.pages))
	n.pages = append(n.pages, namePage{})
	if n.open > 0 { // this page will fill up too, and append would over-allocate it
		n.pages[n.open].text = make([]byte, 0, pageBytes)
	}
}

func (n *nameArena) remove(address uint32, s *subjectTable) {
	p := &n.pages[address>>pageBits]
	_, prefix, suffix, size := p.decode(int(address % pageBytes))
	p.live -= size
	n.bytes -= len(prefix) + len(suffix)
	n.compact(address>>pageBits, s)
}

// compact frees a page that is at most a quarter full, by moving its names to the open page.
func (n *nameArena) compact(page uint32, s *subjectTable) {
	old := n.pages[page]
	if page == n.open || old.text == nil || old.live > len(old.text)/4 {
		return
	}
	n.pages[page] = namePage{}
	var name []byte
	for at := 0; old.live > 0; {
		id, prefix, suffix, size := old.decode(at)
		if e := s.entry(id); e.name == page<<pageBits|uint32(at) && s.hasName(id) {
			name = append(append(name[:0], prefix...), suffix...)
			n.bytes -= len(name)
			e.name = n.add(id, name, s)
			old.live -= size
		}
		at += size
	}
	n.spare = append(n.spare, page)
}
