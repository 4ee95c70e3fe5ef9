package rangeset_test

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/internal/base/rangeset"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

type set = rangeset.Set[storage.Range]

const most = 30

// model says for each sequence whether it is a member.
type model [most + 2]bool

func (m *model) mark(r storage.Range, member bool) {
	for seq := r.First; seq <= r.Last; seq++ {
		m[seq] = member
	}
}

// runs returns the members in a range, in as few ranges as possible.
func (m *model) runs(r storage.Range) (runs set) {
	for seq := r.First; seq <= r.Last; seq++ {
		switch last := len(runs) - 1; {
		case !m[seq]:
		case last >= 0 && runs[last].Last == seq-1:
			runs[last].Last = seq
		default:
			runs = append(runs, storage.Range{First: seq, Last: seq})
		}
	}
	return runs
}

func drawRange(t *rapid.T) storage.Range {
	first := rapid.Uint64Range(1, most).Draw(t, "first")
	return storage.Range{First: first, Last: rapid.Uint64Range(first, most).Draw(t, "last")}
}

func TestSetAgreesWithAListOfItsMembers(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var s set
		var m model
		seqs := rapid.Uint64Range(1, most)
		for range 15 {
			r := storage.Range{First: seqs.Draw(t, "first"), Last: seqs.Draw(t, "last")} // may be empty
			switch rapid.SampledFrom([]string{"add", "remove", "remove", "union"}).Draw(t, "change") {
			case "add":
				s.Add(r)
				m.mark(r, true)
			case "remove":
				s.Remove(r)
				m.mark(r, false)
			case "union":
				ranges := rapid.SliceOfN(rapid.Custom(drawRange), 0, 3).Draw(t, "ranges")
				for _, r := range ranges {
					m.mark(r, true)
				}
				shared, before := s, slices.Clone(s)
				s = s.Union(ranges)
				if !slices.Equal(shared, before) {
					t.Fatalf("Union has changed %v to %v", before, shared)
				}
			}
			if want := m.runs(storage.Range{Last: most}); !slices.Equal(s, want) {
				t.Fatalf("the set is %v, want %v", s, want)
			}
			checkQueries(t, s, &m, drawRange(t))
		}
	})
}

func checkQueries(t *rapid.T, s set, m *model, r storage.Range) {
	check := func(query string, got, want any) {
		if got != want {
			t.Fatalf("%s of %v with %v: got %v, want %v", query, s, r, got, want)
		}
	}
	members := m[r.First : r.Last+1]
	check("Contains", s.Contains(r.First), m[r.First])
	check("Covers", s.Covers(r), !slices.Contains(members, false))
	check("Overlaps", s.Overlaps(r), slices.Contains(members, true))
	check("Within", slices.Equal(s.Within(r), m.runs(r)), true)
	count := len(slices.DeleteFunc(slices.Clone(members), func(member bool) bool { return !member }))
	check("Count", s.Within(r).Count(), uint64(count))

	later := m.runs(storage.Range{First: r.First, Last: most})
	run, found := s.From(r.First)
	check("From", found, len(later) > 0)
	check("From", run, append(later, storage.Range{})[0])
	run, found = s.Find(r.First)
	check("Find", found, m[r.First])
	check("Find", run.Contains(r.First) && slices.Contains(s, run), found)

	trimmed := r
	for m[trimmed.First] {
		trimmed.First++
	}
	for m[trimmed.Last] {
		trimmed.Last--
	}
	check("Trim", s.Trim(r), trimmed)
}

func TestSetHoldsOnlyValidSequences(t *testing.T) {
	t.Parallel()
	every := storage.Range{First: 0, Last: math.MaxUint64}
	s := set{{First: 3, Last: 5}}
	s.Add(every)
	if want := (set{{First: 1, Last: storage.MaxSequence}}); !slices.Equal(s, want) {
		t.Errorf("the set is %v, want %v", s, want)
	}
	s.Remove(every)
	if len(s) > 0 {
		t.Errorf("%v is left", s)
	}
}
