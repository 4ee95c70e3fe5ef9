package image

import (
	"slices"
	"sort"

	"github.com/trellismq/trellis/sdk/storage"
)

// ranges is a set of sequences, as ascending ranges that neither overlap nor touch.
type ranges []storage.Range

// at returns the index of the first range that ends at or after a sequence.
func (rs ranges) at(seq uint64) int {
	return sort.Search(len(rs), func(i int) bool { return rs[i].Last >= seq })
}

func (rs ranges) contains(seq uint64) bool {
	i := rs.at(seq)
	return i < len(rs) && rs[i].First <= seq
}

// touches reports whether a range contains a sequence of the set.
func (rs ranges) touches(r storage.Range) bool {
	i := rs.at(r.First)
	return i < len(rs) && rs[i].First <= r.Last
}

// add adds a range.
func (rs ranges) add(r storage.Range) ranges {
	i := rs.at(max(r.First, 1) - 1)
	j := i
	for ; j < len(rs) && (r.Last == ^uint64(0) || rs[j].First <= r.Last+1); j++ {
		r.First = min(r.First, rs[j].First)
		r.Last = max(r.Last, rs[j].Last)
	}
	return slices.Replace(rs, i, j, r)
}

// remove removes a range from the set.
func (rs ranges) remove(r storage.Range) ranges {
	i := rs.at(r.First)
	j := i
	var rest []storage.Range
	for ; j < len(rs) && rs[j].First <= r.Last; j++ {
		if rs[j].First < r.First {
			rest = append(rest, storage.Range{First: rs[j].First, Last: r.First - 1})
		}
		if rs[j].Last > r.Last {
			rest = append(rest, storage.Range{First: r.Last + 1, Last: rs[j].Last})
		}
	}
	return slices.Replace(rs, i, j, rest...)
}
