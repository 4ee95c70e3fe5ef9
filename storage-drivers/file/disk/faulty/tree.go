package faulty

import (
	"hash/maphash"
	"maps"
	"path"
	"slices"
)

// tree is what is on a disk: as the running system sees it, and as far as it is durable.
type tree struct {
	nodes   []*node // node 0 is the root; what a loss of power took away is nil
	changes int     // ever
}

// node is a file or a directory.
type node struct {
	open int // handles

	// A file: what is read, what is durable, and what has been changed since then. Nil in a directory.
	now, safe *content
	unsynced  []change

	// A directory, likewise.
	names, safeNames map[string]int
	moves            []move
}

// change is a write to a file or, without data, a new size.
type change struct {
	number int // of the operation, in the order of the whole disk
	off    int64
	data   []byte
	size   int64 // of the file, afterwards
}

// move is a change of a directory: a name that appears, one that goes, or both at once.
type move struct {
	gone  string
	comes string
	node  int
}

func newTree() *tree {
	return &tree{nodes: []*node{newDirectory()}}
}

func newDirectory() *node {
	return &node{names: map[string]int{}, safeNames: map[string]int{}}
}

func (n *node) isDir() bool { return n.now == nil }

// find returns the number of a file or directory.
func (t *tree) find(name string) (int, bool) {
	name = path.Clean(name)
	if name == "." {
		return 0, true
	}
	dir, base := path.Split(name)
	parent, ok := t.find(dir)
	if !ok {
		return 0, false
	}
	id, ok := t.nodes[parent].names[base]
	return id, ok
}

// apply does an operation that has been checked.
func (t *tree) apply(op *Operation) {
	t.changes++
	n := t.nodes[op.node]
	switch base := path.Base(op.Name); op.Kind {
	case Write:
		n.now.put(op.data, op.Offset)
		n.now.size = max(n.now.size, op.Offset+int64(len(op.data)))
		n.unsynced = append(n.unsynced, change{t.changes, op.Offset, op.data, n.now.size})
	case Truncate:
		n.now.resize(op.Size)
		n.unsynced = append(n.unsynced, change{number: t.changes, size: op.Size})
	case Sync:
		if op.lost {
			t.forget(n)
			return
		}
		n.sync()
	case Create:
		t.nodes = append(t.nodes, &node{now: &content{}, safe: &content{}})
		n.move(move{comes: base, node: len(t.nodes) - 1})
	case MakeDir:
		t.nodes = append(t.nodes, newDirectory())
		n.move(move{comes: base, node: len(t.nodes) - 1})
	case Remove:
		n.move(move{gone: base})
	case Rename:
		t.rename(op)
	case SyncDir:
		n.safeNames = maps.Clone(n.names)
		n.moves = nil
	}
}

// rename is one step within a directory. Between two, each of which is synced for itself, it is two.
func (t *tree) rename(op *Operation) {
	from, into := t.nodes[op.node], t.nodes[op.into]
	gone, comes := path.Base(op.Name), path.Base(op.To)
	id := from.names[gone]
	if from == into {
		from.move(move{gone, comes, id})
		return
	}
	into.move(move{comes: comes, node: id})
	from.move(move{gone: gone})
}

// forget is what a failed sync does: some of what was changed is durable, the rest will never be, but is still what is read. The
// system takes it for clean.
func (t *tree) forget(n *node) {
	n.safe = t.survivors(LoseSome(uint64(t.changes))).content(n)
	n.unsynced = nil
}

// sync makes a file durable, by the pages that were changed since the last time.
func (n *node) sync() {
	for i := range n.unsynced {
		c := &n.unsynced[i]
		if c.data == nil {
			n.safe.resize(min(n.safe.size, c.size))
			continue
		}
		for at := c.off / pageSize; at <= (c.off+int64(len(c.data))-1)/pageSize; at++ {
			for int(at) >= len(n.safe.pages) {
				n.safe.pages = append(n.safe.pages, nil)
			}
			n.safe.pages[at] = n.now.sharePage(int(at))
		}
		n.safe.size = max(n.safe.size, c.off+int64(len(c.data)))
	}
	n.safe.resize(n.now.size)
	n.unsynced = nil
}

func (n *node) move(m move) {
	m.do(n.names)
	n.moves = append(n.moves, m)
}

func (m move) do(names map[string]int) {
	if m.gone != "" {
		delete(names, m.gone)
	}
	if m.comes != "" {
		names[m.comes] = m.node
	}
}

// files calls visit for everything that is there, a directory before what is in it, in the order of names.
func (t *tree) files(visit func(name string, n *node)) {
	t.filesOf("", 0, visit)
}

func (t *tree) filesOf(dir string, id int, visit func(name string, n *node)) {
	names := t.nodes[id].names
	for _, base := range slices.Sorted(maps.Keys(names)) {
		name, child := path.Join(dir, base), t.nodes[names[base]]
		visit(name, child)
		if child.isDir() {
			t.filesOf(name, names[base], visit)
		}
	}
}

// digest is a checksum of names, sizes and contents.
func (t *tree) digest() uint64 {
	var h maphash.Hash
	h.SetSeed(digestSeed)
	number := func(v uint64) { maphash.WriteComparable(&h, v) }
	t.files(func(name string, n *node) {
		number(uint64(len(name)))
		h.WriteString(name)
		if n.isDir() {
			return
		}
		number(uint64(n.now.size))
		for i, p := range n.now.pages {
			if p != nil {
				number(uint64(i))
				number(p.digest())
			}
		}
	})
	return h.Sum64()
}

// room is the number of pages that all files take.
func (t *tree) room() int {
	pages := 0
	t.files(func(_ string, n *node) {
		if !n.isDir() {
			pages += n.now.room(0, n.now.size)
		}
	})
	return pages
}
