package index

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/hashtable"
)

// termIndex is an inverted index of the subjects. A term is a token at a position, and is known by its hash alone, so
// the results are candidates that the caller checks by name. Subjects with an empty token match no wildcard and are
// left out.
//
// A rare term has one table entry per subject, at about 8 bytes each. A frequent term has a single entry, which points
// to the set of its subjects. That costs about 4 bytes per subject, and one bit if most subjects have the term.
type termIndex struct {
	subjects  *subjectTable
	positions []*hashtable.Table  // a reference is a SubjectID, or postingFlag and an index into postings
	postings  []posting           // of the frequent terms
	free      []uint32            // unused indexes into postings
	byLength  [maxDepth + 2]idSet // by number of tokens; the last has all longer subjects
	bulkLoad  int                 // number of subjects that are being restored from a checkpoint
	scratch   []byte
}

// posting is the set of subjects that have a frequent term.
type posting struct {
	hash uint64
	idSet
}

const (
	maxDepth    = 16 // tokens after this many are not indexed
	maxRare     = 7  // a term with more subjects is frequent
	postingFlag = 1 << 31
)

var separator = []byte{'.'}

// newTermIndex returns an index of the table's current subjects.
func newTermIndex(subjects *subjectTable) *termIndex {
	t := &termIndex{subjects: subjects}
	var name []byte
	for id := range subjects.live.from(NoSubject) {
		name = subjects.appendName(name[:0], id)
		t.add(id, name)
	}
	return t
}

// hashOf returns the hash of the term that a reference in the table of a position stands for.
func (t *termIndex) hashOf(position int, ref uint32) uint64 {
	if ref&postingFlag != 0 {
		return t.postings[ref&^postingFlag].hash
	}
	t.scratch = t.subjects.appendName(t.scratch[:0], SubjectID(ref))
	token, rest, _ := bytes.Cut(t.scratch, separator)
	for range position {
		token, rest, _ = bytes.Cut(rest, separator)
	}
	return t.subjects.hash(token)
}

// lookup returns the reference to the posting of a frequent term. Otherwise it returns 0, and appends to rare the
// subjects that may have the term.
func (t *termIndex) lookup(position int, hash uint64, rare []SubjectID) (uint32, []SubjectID) {
	if position >= len(t.positions) {
		return 0, rare
	}
	ref := t.positions[position].Find(hash, func(ref uint32) bool {
		if ref&postingFlag != 0 {
			return t.postings[ref&^postingFlag].hash == hash
		}
		rare = append(rare, SubjectID(ref))
		return false
	})
	return ref, rare
}

// eachTerm calls visit for the indexed tokens of a subject, and returns the set for its length. It returns nil for a
// subject that is not indexed.
func (t *termIndex) eachTerm(name []byte, visit func(position int, hash uint64)) *idSet {
	if len(name) == 0 || subject.HasEmptyToken(name) {
		return nil
	}
	for position := range maxDepth {
		token, rest, more := bytes.Cut(name, separator)
		if visit(position, t.subjects.hash(token)); !more {
			return &t.byLength[position+1]
		}
		name = rest
	}
	return &t.byLength[maxDepth+1]
}

func (t *termIndex) add(id SubjectID, name []byte) {
	if set := t.eachTerm(name, func(position int, hash uint64) { t.addTerm(position, hash, id) }); set != nil {
		set.add(id)
	}
}

func (t *termIndex) addTerm(position int, hash uint64, id SubjectID) {
	if position == len(t.positions) {
		t.positions = append(t.positions, &hashtable.Table{
			Hash:  func(ref uint32) uint64 { return t.hashOf(position, ref) },
			Bound: t.bulkLoad,
		})
	}
	table := t.positions[position]
	ref, rare := t.lookup(position, hash, make([]SubjectID, 0, 2*maxRare))
	if ref != 0 {
		t.postings[ref&^postingFlag].add(id)
		return
	}
	if len(rare) >= maxRare {
		rare = slices.DeleteFunc(rare, func(other SubjectID) bool { return t.hashOf(position, uint32(other)) != hash })
	}
	if len(rare) < maxRare {
		table.Add(hash, uint32(id))
		return
	}
	p := posting{hash, idSet{data: make([]uint32, 0, maxRare+1)}}
	for _, other := range rare {
		table.Remove(hash, uint32(other))
		p.add(other)
	}
	p.add(id)
	table.Add(hash, t.store(p)|postingFlag)
}

// store adds a posting and returns its index.
func (t *termIndex) store(p posting) uint32 {
	if last := len(t.free) - 1; last >= 0 {
		i := t.free[last]
		t.postings[i], t.free = p, t.free[:last]
		return i
	}
	t.postings = append(t.postings, p)
	return uint32(len(t.postings) - 1)
}

func (t *termIndex) remove(id SubjectID, name []byte) {
	if set := t.eachTerm(name, func(position int, hash uint64) { t.removeTerm(position, hash, id) }); set != nil {
		set.remove(id)
	}
}

func (t *termIndex) removeTerm(position int, hash uint64, id SubjectID) {
	ref, _ := t.lookup(position, hash, make([]SubjectID, 0, 2*maxRare))
	if ref == 0 {
		t.positions[position].Remove(hash, uint32(id))
		return
	}
	p := &t.postings[ref&^postingFlag]
	if p.remove(id); p.len() == 0 {
		t.positions[position].Remove(hash, ref)
		*p, t.free = posting{}, append(t.free, ref&^postingFlag)
	}
}

// termQuery is the plan for one wildcard pattern. It is valid until the subjects change.
type termQuery struct {
	rare    []SubjectID // all candidates, if the pattern has a rare term
	sets    []*idSet    // otherwise the candidates are in all of these,
	lengths []idSet     // and in one of these
	exact   bool        // the pattern is short enough for every candidate to match
}

// plan returns the query for a wildcard pattern in which ">" can only be the last token.
func (t *termIndex) plan(pattern []byte) (q termQuery) {
	position, open := 0, false
	for token := range bytes.SplitSeq(pattern, separator) {
		if open = string(token) == ">"; !open && string(token) != "*" && position < maxDepth {
			ref, rare := t.lookup(position, t.subjects.hash(token), nil)
			if ref == 0 {
				return termQuery{rare: rare}
			}
			q.sets = append(q.sets, &t.postings[ref&^postingFlag].idSet)
		}
		position++
	}
	if q.lengths, q.exact = t.byLength[min(position, maxDepth+1):], position <= maxDepth; !open {
		q.lengths = q.lengths[:1]
	}
	return q
}

// estimate returns an upper bound of the number of candidates.
func (q *termQuery) estimate() (n int) {
	for i := range q.lengths {
		n += q.lengths[i].len()
	}
	for _, set := range q.sets {
		n = min(n, set.len())
	}
	return n + len(q.rare)
}

// candidates calls yield for each candidate, and reports whether it came to the end. It adds its work to *steps.
func (q *termQuery) candidates(steps *uint64, yield func(SubjectID) bool) bool {
	for _, id := range q.rare {
		if !yield(id) {
			return false
		}
	}
	for i := range q.lengths {
		if length := &q.lengths[i]; length.len() > 0 && !intersect(append(slices.Clip(q.sets), length), steps, yield) {
			return false
		}
	}
	return true
}
