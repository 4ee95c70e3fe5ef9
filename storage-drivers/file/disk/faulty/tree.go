package faulty

import (
	"hash/maphash"
	"maps"
	"path"
	"slices"
)

// tree is the state of a disk: what the running system sees, and what is durable.
type tree struct {
	nodes   []*node // node 0 is the root; a node lost at a power loss is nil
	changes int     // counts all operations applied
}

// node is a file or a directory.
type node struct {
	open int // handles

	// For a file: the visible content, the durable content, and the changes in between. Nil for a directory.
	now, durable *content
	unsynced     []change

	// The same for a directory.
	names, durableNames map[string]int
	moves               []move
}

// change is a write to a file or, without data, a new size.
type change struct {
	number int // of the operation, counted over the whole disk
	off    int64
	data   []byte
	size   int64 // of the file after the change
}

// move is a change of a directory: it adds a name, removes one, or does both atomically.
type move struct {
	removed string
	added   string
	node    int
}

func newTree() *tree {
	return &tree{nodes: []*node{newDirectory()}}
}

func newDirectory() *node {
	return &node{names: map[string]int{}, durableNames: map[string]int{}}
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
			t.failSync(n)
			return
		}
		n.sync()
	case Create:
		t.nodes = append(t.nodes, &node{now: &content{}, durable: &content{}})
		n.move(move{added: base, node: len(t.nodes) - 1})
	case MakeDir:
		t.nodes = append(t.nodes, newDirectory())
		n.move(move{added: base, node: len(t.nodes) - 1})
	case Remove:
		n.move(move{removed: base})
	case Rename:
		t.rename(op)
	case SyncDir:
		n.durableNames = maps.Clone(n.names)
		n.moves = nil
	}
}

// rename is one atomic change within a directory. Between two directories, which are synced separately, it is two.
func (t *tree) rename(op *Operation) {
	from, into := t.nodes[op.node], t.nodes[op.into]
	removed, added := path.Base(op.Name), path.Base(op.To)
	id := from.names[removed]
	if from == into {
		from.move(move{removed, added, id})
		return
	}
	into.move(move{added: added, node: id})
	from.move(move{removed: removed})
}

// failSync models a failed sync: some changes become durable, and the rest never will, although they stay readable. The
// kernel considers those pages clean.
func (t *tree) failSync(n *node) {
	n.durable = t.survivors(LoseSome(uint64(t.changes))).content(n)
	n.unsynced = nil
}

// sync makes the pages of a file that changed since the last sync durable.
func (n *node) sync() {
	for i := range n.unsynced {
		c := &n.unsynced[i]
		if c.data == nil {
			n.durable.resize(min(n.durable.size, c.size))
			continue
		}
		for at := c.off / pageSize; at <= (c.off+int64(len(c.data))-1)/pageSize; at++ {
			for int(at) >= len(n.durable.pages) {
				n.durable.pages = append(n.durable.pages, nil)
			}
			n.durable.pages[at] = n.now.sharePage(int(at))
		}
		n.durable.size = max(n.durable.size, c.off+int64(len(c.data)))
	}
	n.durable.resize(n.now.size)
	n.unsynced = nil
}

func (n *node) move(m move) {
	m.do(n.names)
	n.moves = append(n.moves, m)
}

func (m move) do(names map[string]int) {
	if m.removed != "" {
		delete(names, m.removed)
	}
	if m.added != "" {
		names[m.added] = m.node
	}
}

// files calls visit for every node in name order, for a directory before its content.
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

// digest returns a checksum of names, sizes and contents.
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

// allocated returns the number of pages that all files take.
func (t *tree) allocated() int {
	pages := 0
	t.files(func(_ string, n *node) {
		if !n.isDir() {
			pages += n.now.allocated(0, n.now.size)
		}
	})
	return pages
}
