package index

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// storedPages is the source of one extent.
type storedPages struct {
	first, last uint64
	records     [][]byte
	seqs        []uint64 // of the messages in the pages
	run         *modelRun
	failure     error // of every read
	reads       int
}

func (s *storedPages) Page(number int) ([]byte, error) {
	s.reads++
	return s.records[1+number][1:], s.failure
}

func (s *storedPages) Messages(first, last uint64, _ error, visit func(uint64, []byte, Size)) error {
	for _, m := range s.run.model {
		if first <= m.seq && m.seq <= last {
			visit(m.seq, []byte(m.name), sizeFor(m.seq))
		}
	}
	return nil
}

func pageOut(x *Index, first, last uint64, pageMessages int) *storedPages {
	s := &storedPages{first: first, last: last}
	_, encoded := x.PageOut(first, last, Layout{PageMessages: pageMessages}, s)
	s.records = encoded.Records
	return s
}

// page writes a new extent or some old ones again, if the index has pages.
func (r *modelRun) page() {
	if r.cache == nil {
		return
	}
	from, to := len(r.stored), len(r.stored)
	first, last := r.x.PagedTo()+1, min(r.someSeq(), r.last)
	if from > 0 && r.IntN(3) == 0 {
		from = r.IntN(len(r.stored))
		to = min(from+1+r.IntN(3), len(r.stored))
		first, last = r.stored[from].first, r.stored[to-1].last
	}
	if last < first {
		return
	}
	s := pageOut(r.x, first, last, pick(r, 20, 300, 5000))
	s.run, s.seqs = r, r.model[r.model.rank(first):r.model.rank(last+1)].seqs()
	r.stored = slices.Replace(r.stored, from, to, s)
}

func (r *modelRun) restoreExtents() {
	live := r.model.seqs()
	for _, s := range r.stored {
		removed := slices.DeleteFunc(slices.Clone(s.seqs), func(seq uint64) bool {
			_, found := slices.BinarySearch(live, seq)
			return found
		})
		if len(s.seqs) == 0 {
			continue
		}
		removed = append(removed, math.MaxUint64)
		next := func(from uint64) uint64 {
			at, _ := slices.BinarySearch(removed, from)
			return removed[at]
		}
		if _, err := r.x.RestoreExtent(StoredExtent{s.first, s.last, s.records[0][1:], s, next, 3}); err != nil {
			r.Fatal(err)
		}
	}
}

// pagedRun returns an index with a history of random changes and extents, and an empty cache.
func pagedRun(t *testing.T, seed uint64) *modelRun {
	r := &modelRun{T: t, Rand: rand.New(rand.NewPCG(seed, 2)), cache: pagecache.New(1), spread: []int{3, 500}[seed%2]}
	r.x = New(r.cache)
	for r.x.Paged() < 1000 || len(r.stored) < 3 {
		r.change()
		r.page()
	}
	r.x.Evict()
	return r
}

func TestDamagedPagesAreRebuiltFromTheMessages(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		r := pagedRun(t, seed)
		for _, s := range r.stored {
			s.failure = ErrDamaged
		}
		for _, patterns := range modelFilters[:8] {
			r.checkFilter(patterns)
		}
		if !slices.ContainsFunc(r.x.TakeChanged(), (*Extent).Damaged) {
			t.Error("no extent is marked as damaged")
		}
		for range 5 {
			r.change()
			r.page()
			r.checkSubjects()
			r.checkFilter(pick(r, modelFilters...))
		}
	}
}

// Whichever operation meets an unreadable page, it and all later ones return, and the index says why.
func TestUnreadablePagesFailTheIndex(t *testing.T) {
	t.Parallel()
	failure := errors.New("the disk is gone")
	operations := []func(x *Index, f *Filter, seq uint64){
		func(x *Index, _ *Filter, seq uint64) { x.Remove(seq) },
		func(x *Index, _ *Filter, seq uint64) { x.RemoveBefore(seq) },
		func(x *Index, _ *Filter, seq uint64) { x.NextGap(seq) },
		func(x *Index, f *Filter, seq uint64) { x.Count(seq, f) },
		func(x *Index, f *Filter, seq uint64) { x.Next(seq, f) },
		func(x *Index, f *Filter, seq uint64) { x.NthBefore(seq, 100, f) },
		func(x *Index, f *Filter, seq uint64) { x.LastPerSubject(seq, f, 0) },
		func(x *Index, f *Filter, _ uint64) {
			for id := range x.Subjects(NoSubject, f) {
				x.FirstOf(id)
			}
		},
	}
	for seed := range uint64(16) {
		r := pagedRun(t, seed)
		for _, s := range r.stored[r.IntN(len(r.stored)):] {
			s.failure = failure
		}
		for range 100 {
			f := r.x.NewFilter(pick(r, modelFilters[:8]...)...)
			pick(r, operations...)(r.x, f, r.someSeq())
			f.Release()
		}
		if err := r.x.Err(); err != nil && !errors.Is(err, failure) {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	x := New(pagecache.New(1))
	addOrders(x, 100)
	pageOut(x, 1, 50, 10).failure = failure
	if _, ok := x.Remove(7); ok || x.Len() != 102 || !x.Contains(7) || !errors.Is(x.Err(), failure) {
		t.Errorf("after a failed removal: %d messages, %v", x.Len(), x.Err())
	}
}

// pagedOrders is addOrders with all but the newest messages in extents.
func pagedOrders(n int) (x *Index, stored []*storedPages) {
	const extent = 20_000
	x = New(pagecache.New(1 << 30))
	addOrders(x, n)
	for last := uint64(extent); last < uint64(n); last += extent {
		stored = append(stored, pageOut(x, last-extent+1, last, 1000))
	}
	return x, stored
}

// No operation with a fixed answer loads much more than one extent, and a subject keeps two runs for each.
func TestLoadsDoNotGrowWithTheIndex(t *testing.T) {
	t.Parallel()
	const messages = 400_000
	x, stored := pagedOrders(messages)
	if runs := x.subjects.runs(x.Lookup([]byte("orders.1.2"))); len(runs.ends) > 2*len(stored)+4 {
		t.Errorf("%d runs for %d extents", len(runs.ends), len(stored))
	}
	for _, op := range orderOperations {
		x.Evict()
		f := x.NewFilter(op.pattern)
		op.run(x, f, messages/2-5000)
		f.Release()
		reads := 0
		for _, s := range stored {
			reads += s.reads
			s.reads = 0
		}
		if reads > 30 && op.name != "remove half" || reads > 45 {
			t.Errorf("%s: %d of %d pages were loaded", op.name, reads, messages/1000)
		}
	}
}

func TestRemovingASeriesBehindAnOlderMessageLoadsEachPageOnce(t *testing.T) {
	t.Parallel()
	x, stored := pagedOrders(50_000)
	x.rows.cache.SetLimit(1)
	f := x.NewFilter("orders.1.2")
	first, _ := x.Get(x.Next(1, f))
	var seqs []uint64
	for m := range x.Messages(first.Seq+1, f) {
		seqs = append(seqs, m.Seq)
	}
	reads := func() (n int) {
		for _, s := range stored {
			n += s.reads
		}
		return n
	}
	before := reads()
	for _, seq := range seqs {
		x.Remove(seq)
	}
	n := reads() - before
	if len(seqs) < 100 || n > 55 || x.CountOf(first.Subject) != 1 || x.FirstOf(first.Subject) != first.Seq {
		t.Errorf("%d removals loaded %d pages, and left %d messages", len(seqs), n, x.CountOf(first.Subject))
	}
}

func TestProbeLoadsNothing(t *testing.T) {
	t.Parallel()
	x, stored := pagedOrders(50_000)
	var m Message
	get := func() { m, _ = x.Get(12_345) }
	missed := x.Probe(get)
	if len(missed) != 1 || missed[0].First() != 12_001 || stored[0].reads != 0 || x.Err() != nil {
		t.Fatalf("missed %+v after %d reads: %v", missed, stored[0].reads, x.Err())
	}
	if err := missed[0].Read(); err != nil {
		t.Fatal(err)
	}
	x.Install(&missed[0], new(Pins))
	if x.Probe(get) != nil || m.Seq != 12_345 {
		t.Errorf("found %+v in the installed page", m)
	}
}

func TestPagesKeepEveryBit(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var encoder pageEncoder
		var want []string
		seq := rapid.Uint64Range(1, 1<<62).Draw(t, "first")
		for range rapid.IntRange(1, 20).Draw(t, "rows") {
			v := cell{
				SubjectID(rapid.Uint32Min(1).Draw(t, "subject")), rapid.Uint32().Draw(t, "back"),
				Size(rapid.Uint32().Draw(t, "size")),
			}
			encoder.push(seq, v)
			want = append(want, fmt.Sprint(seq, v))
			seq += rapid.Uint64Range(1, 1<<27).Draw(t, "step")
		}
		var q Request
		if err := q.decode(encoder.encode(0)[1:]); err != nil {
			t.Fatal(err)
		}
		for row := range want {
			if got := fmt.Sprint(q.table.seq(row), q.table.cell(row)); got != want[row] {
				t.Fatalf("row %d is %s, want %s", row, got, want[row])
			}
		}
	})
}

// A malformed page or summary is an error and never a panic.
func FuzzExtent(f *testing.F) {
	x := New(pagecache.New(1))
	addOrders(x, 20)
	x.Remove(3)
	good := pageOut(x, 1, 10, 100)
	f.Add(good.records[0][1:], good.records[1][1:])
	f.Fuzz(func(t *testing.T, summary, page []byte) {
		x := New(pagecache.New(1))
		x.BeginRestore(30, 2, 10)
		source := &storedPages{records: slices.Repeat([][]byte{append([]byte{0}, page...)}, 12), run: new(modelRun)}
		none := func(uint64) uint64 { return math.MaxUint64 }
		_, err := x.RestoreExtent(StoredExtent{1, 10, summary, source, none, 0})
		if err != nil {
			return
		}
		count := uint64(0)
		for range x.Messages(0, nil) {
			count++
		}
		if count != x.Len() && x.Err() == nil {
			t.Errorf("%d of %d messages", count, x.Len())
		}
	})
}

func BenchmarkPages(b *testing.B) {
	const messages = 1 << 18
	x := New(pagecache.New(1))
	addOrders(x, messages)
	perMessage := func(b *testing.B) { b.ReportMetric(float64(b.Elapsed())/float64(b.N)/messages, "ns/op") }
	pageOut(x, 1, messages, 1<<13)
	b.Run("load and write", func(b *testing.B) {
		for b.Loop() {
			pageOut(x, 1, messages, 1<<13)
		}
		perMessage(b)
	})
	b.Run("load", func(b *testing.B) {
		for b.Loop() {
			for seq := uint64(1); seq < messages; seq += 1 << 13 {
				x.Get(seq)
			}
		}
		perMessage(b)
	})
}
