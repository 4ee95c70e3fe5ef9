package faulty

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// Loss says which unsynced changes a power loss discards.
type Loss struct {
	kind lossKind
	seed uint64
}

type lossKind uint8

const (
	loseNothing lossKind = iota
	loseUnsynced
	tearLast
	loseSome
)

// LoseNothing keeps everything, as when only the process is killed.
func LoseNothing() Loss { return Loss{} }

// LoseUnsynced discards everything that was not synced.
func LoseUnsynced() Loss { return Loss{kind: loseUnsynced} }

// TearLast keeps everything but some sectors of the last write.
func TearLast(seed uint64) Loss { return Loss{tearLast, seed} }

// LoseSome keeps a random part: some sectors or pages of each write, any of the sizes that a file has had, and some of
// the directory changes.
func LoseSome(seed uint64) Loss { return Loss{loseSome, seed} }

// Playback replays the operations of a disk since [Disk.Record].
type Playback struct {
	tree *tree
	rest []Operation
	done int
}

// Next applies the next operation. It returns false at the end.
func (p *Playback) Next() bool {
	if len(p.rest) == 0 {
		return false
	}
	p.tree.apply(&p.rest[0])
	p.rest = p.rest[1:]
	p.done++
	return true
}

// Done returns how many operations have been applied.
func (p *Playback) Done() int { return p.done }

// Crash returns a disk that a power loss at this point could leave.
func (p *Playback) Crash(loss Loss) *Disk {
	return newDisk(p.tree.after(loss))
}

// survivors decides which unsynced changes survive.
type survivors struct {
	random *rand.Rand
	kind   lossKind
	last   int // tearLast: the number of the change that is torn

	// loseSome: the fractions that survive, and the size of the units that survive or are lost as a whole.
	moves, pieces, sizes float64
	piece                int64
}

func (t *tree) survivors(loss Loss) *survivors {
	s := &survivors{kind: loss.kind, random: rand.New(rand.NewPCG(loss.seed, 1))}
	shares := []float64{0, 0.1, 0.5, 0.9, 1}
	s.moves = shares[s.random.IntN(len(shares))]
	s.pieces = shares[s.random.IntN(len(shares))]
	s.sizes = shares[s.random.IntN(len(shares))]
	s.piece = []int64{sectorSize, pageSize, 1 << 40}[s.random.IntN(3)]
	if loss.kind == tearLast {
		s.piece = sectorSize
		for _, n := range t.nodes {
			for i := range n.unsyncedWrites() {
				s.last = max(s.last, n.unsynced[i].number)
			}
		}
	}
	return s
}

// unsyncedWrites returns the unsynced changes of a file; none for a directory or a lost node.
func (n *node) unsyncedWrites() []change {
	if n == nil {
		return nil
	}
	return n.unsynced
}

// chance returns true with the probability share.
func (s *survivors) chance(share float64) bool { return s.random.Float64() < share }

// after returns the tree that a power loss leaves.
func (t *tree) after(loss Loss) *tree {
	s := t.survivors(loss)
	left := &tree{nodes: make([]*node, len(t.nodes))}
	t.copySurviving(left, 0, s)
	return left
}

// copySurviving copies what survives of a file, or of a directory and its content, into another tree.
func (t *tree) copySurviving(left *tree, id int, s *survivors) {
	if left.nodes[id] != nil {
		return // the node has two names
	}
	n := t.nodes[id]
	if !n.isDir() {
		c := s.content(n)
		left.nodes[id] = &node{now: c, durable: c.share()}
		return
	}
	dir := newDirectory()
	left.nodes[id] = dir
	names := s.names(n)
	for _, name := range slices.Sorted(maps.Keys(names)) { // sorted, so that a seed has one result
		child := names[name]
		dir.names[name] = child
		dir.durableNames[name] = child
		t.copySurviving(left, child, s)
	}
}

// names returns the surviving entries of a directory.
func (s *survivors) names(n *node) map[string]int {
	if s.kind == loseUnsynced {
		return n.durableNames
	}
	if s.kind != loseSome || len(n.moves) == 0 {
		return n.names
	}
	names := maps.Clone(n.durableNames)
	for _, m := range n.moves {
		if s.chance(s.moves) {
			m.do(names)
		}
	}
	return names
}

// content returns the surviving data of a file.
func (s *survivors) content(n *node) *content {
	if s.kind == loseNothing {
		return n.now.share()
	}
	if s.kind == loseUnsynced || len(n.unsynced) == 0 {
		return n.durable.share()
	}
	c := n.durable.share()
	size := c.size
	for i := range n.unsynced {
		switch w := &n.unsynced[i]; {
		case s.kind == tearLast:
			s.redo(c, w, w.number == s.last)
			size = w.size
		case s.chance(s.sizes):
			s.redo(c, w, true)
			size = w.size
		case w.data != nil:
			s.put(c, w)
		}
	}
	c.resize(size)
	return c
}

// redo repeats a change, in part if it is torn.
func (s *survivors) redo(c *content, w *change, torn bool) {
	switch {
	case w.data == nil:
		c.resize(min(w.size, int64(len(c.pages))*pageSize))
	case torn:
		s.put(c, w)
	default:
		c.put(w.data, w.off)
	}
}

// put writes some pieces of a write.
func (s *survivors) put(c *content, w *change) {
	share := s.pieces
	if s.kind == tearLast {
		share = 0.5
	}
	for from := int64(0); from < int64(len(w.data)); {
		to := min(int64(len(w.data)), (w.off+from)/s.piece*s.piece+s.piece-w.off)
		if s.chance(share) {
			c.put(w.data[from:to], w.off+from)
		}
		from = to
	}
}

func (l Loss) String() string {
	switch l.kind {
	case loseUnsynced:
		return "all that was not synced"
	case tearLast:
		return fmt.Sprintf("some of the last write, seed %d", l.seed)
	case loseSome:
		return fmt.Sprintf("some of what was not synced, seed %d", l.seed)
	default:
		return "nothing"
	}
}
