package index

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// addKeys adds one message for each of n keys, with 10 regions and 10 fields for each user, and one rare key.
func addKeys(x *Index, n int) {
	x.Add(1, []byte("$KV.b.r0.u0.rare"), 100)
	var name []byte
	for i := range n {
		name = fmt.Appendf(name[:0], "$KV.b.r%d.u%d.f%d", i%10, i/100, i/10%10)
		x.Add(uint64(i+2), name, 100)
	}
}

// addOrders adds n messages on 100 subjects in turn, between one message on "first" and one on "last".
func addOrders(x *Index, n int) {
	x.Add(1, []byte("first"), 100)
	var name []byte
	for i := range n {
		name = fmt.Appendf(name[:0], "orders.%d.%d", i%10, i/10%10)
		x.Add(uint64(i+2), name, 100)
	}
	x.Add(uint64(n+2), []byte("last"), 100)
}

// operation is a query or change whose answer does not depend on the size of the index. middle is half its length.
type operation struct {
	name, pattern string
	run           func(x *Index, f *Filter, middle uint64)
}

func previous(x *Index, f *Filter, _ uint64)       { x.Previous(1<<60, f) }
func next(x *Index, f *Filter, _ uint64)           { x.Next(1, f) }
func count(x *Index, f *Filter, _ uint64)          { x.Count(1, f) }
func countHalf(x *Index, f *Filter, middle uint64) { x.Count(middle, f) }

var keyOperations = []operation{
	{"last with a leading wildcard", "$KV.b.*.u23.*", previous},
	{"last by a rare final token", "*.*.*.*.rare", previous},
	{"last of an unknown token", "$KV.b.*.nobody.*", previous},
	{"last of a length that no key has", "$KV.b.*", previous},
	{"last of a tenth of the keys", "$KV.b.r3.>", previous},
	{"next with a prefix", "$KV.b.r3.u150.>", next},
	{"count all keys", "$KV.b.>", count},
	{"count half of all keys", "$KV.b.>", countHalf},
	{"count one user", "$KV.b.*.u23.*", count},
	{"count new messages of many keys", "$KV.b.r3.>", func(x *Index, f *Filter, _ uint64) { x.Count(x.Len()-20, f) }},
	{"last per subject", "$KV.b.*.u23.*", func(x *Index, f *Filter, _ uint64) { x.LastPerSubject(1<<60, f, 0) }},
	{"too many subjects", "$KV.b.r3.>", func(x *Index, f *Filter, _ uint64) { x.LastPerSubject(1<<60, f, 1024) }},
	{"list subjects", "$KV.b.*.u23.*", func(x *Index, f *Filter, _ uint64) { x.Subjects(NoSubject, f) }},
	{"remove all", ">", func(x *Index, _ *Filter, _ uint64) { x.RemoveBefore(1 << 60) }},
}

var orderOperations = []operation{
	{"next at the very end", "last", next},
	{"last at the very start", "first", previous},
	{"count all", ">", count},
	{"count half", ">", countHalf},
	{"count a subject", "orders.1.2", count},
	{"count half of a subject", "orders.1.2", countHalf},
	{"count half of ten subjects", "orders.*.2", countHalf},
	{"last per subject in the past", ">", func(x *Index, f *Filter, middle uint64) { x.LastPerSubject(middle, f, 0) }},
	{"keep half", ">", func(x *Index, f *Filter, middle uint64) { x.NthBefore(1<<60, middle, f) }},
	{"find no gap", ">", func(x *Index, _ *Filter, _ uint64) { x.NextGap(1) }},
	{"remove from the middle", ">", func(x *Index, _ *Filter, middle uint64) { x.Remove(middle) }},
	{"remove half", ">", func(x *Index, _ *Filter, middle uint64) { x.RemoveBefore(middle) }},
}

// With ten times the keys or messages, no operation with a fixed answer visits more than three times as much. The work
// within one block of rows or one run depends on alignment, so it is allowed on top.
func TestWorkDoesNotGrowWithTheIndex(t *testing.T) {
	t.Parallel()
	for _, shape := range []struct {
		fill       func(*Index, int)
		size       int
		allowance  uint64
		operations []operation
	}{
		{addKeys, testsize.Pick(20_000, 200_000), 100, keyOperations},
		{addOrders, testsize.Pick(50_000, 500_000), blockRows, orderOperations},
	} {
		var steps [2][]uint64
		for i, n := range []int{shape.size, 10 * shape.size} {
			x := New(nil)
			shape.fill(x, n)
			for _, op := range shape.operations {
				before, f := x.Steps(), x.NewFilter(op.pattern)
				op.run(x, f, uint64(n/2))
				f.Release()
				steps[i] = append(steps[i], x.Steps()-before)
			}
		}
		for i, op := range shape.operations {
			if small, large := steps[0][i], steps[1][i]; large > 3*small+shape.allowance || large > 20_000 {
				t.Errorf("%s: %d steps, and %d at ten times the size", op.name, small, large)
			}
		}
	}
}

func TestFirstMessageOfManySubjectsLeavesTheFilterUnresolved(t *testing.T) {
	t.Parallel()
	x := New(nil)
	for i := range 40_000 {
		x.Add(uint64(i+1), fmt.Appendf(nil, "s.%d.e%d", i/100, i%100), 100)
	}
	for _, from := range []uint64{1, 3, 20_003, 39_903} {
		f := x.NewFilter("s.*.e1")
		var got uint64
		for m := range x.FirstMessages(from, f) {
			got = m.Seq
			break
		}
		if want := ((from+97)/100*100 + 2) % 40_002; got != want || f.resolved {
			t.Errorf("from %d: got %d, want %d; resolved: %v", from, got, want, f.resolved)
		}
		f.Release()
	}
}

func TestNewSubjectVisitsOnlyMatchingFilters(t *testing.T) {
	t.Parallel()
	x := New(nil)
	x.Add(1, []byte("other"), 1)
	for i := range 2000 {
		x.Next(1, x.NewFilter(fmt.Sprint("tenant.", i%1000, ".>")))
	}
	before := x.Steps()
	x.Add(2, []byte("tenant.7.new"), 1)
	if steps := x.Steps() - before; steps != 1 {
		t.Errorf("%d filters were visited, want the one that two users share", steps)
	}
}

// The test is not parallel, because it measures the heap.
func TestMemoryPerKey(t *testing.T) {
	const keys = 100_000
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for shape, name := range map[string]func(i int) string{
		"unique last token":   func(i int) string { return fmt.Sprintf("$KV.sessions.tenant.user.%06d", i) },
		"three fields a user": func(i int) string { return fmt.Sprintf("$KV.b.u%d.f%d", i/3, i%3) },
		"ten fields a user":   func(i int) string { return fmt.Sprintf("$KV.b.u%d.f%d", i/10, i%10) },
		"region, user, field": func(i int) string { return fmt.Sprintf("$KV.b.r%d.u%d.f%d", i%10, i/100, i/10%10) },
	} {
		before, x := heap(), New(nil)
		for i := range keys {
			x.Add(uint64(i+1), []byte(name(i)), 100)
		}
		each := (heap() - before) / keys
		t.Logf("%s: %d bytes per key", shape, each)
		if testsize.MeasuresMemory() && each > 56 {
			t.Errorf("%s: %d bytes per key with its message", shape, each)
		}
		runtime.KeepAlive(x)
	}
}

func BenchmarkOperations(b *testing.B) {
	run := func(x *Index, operations []operation) {
		for _, op := range operations {
			if strings.HasPrefix(op.name, "remove") {
				continue
			}
			b.Run(op.name, func(b *testing.B) {
				for b.Loop() {
					f := x.NewFilter(op.pattern)
					op.run(x, f, x.Len()/2)
					f.Release()
				}
			})
		}
	}
	keys, orders := New(nil), New(nil)
	addKeys(keys, 1_000_000)
	run(keys, keyOperations)
	addOrders(orders, 5_000_000)
	run(orders, orderOperations)
}
