package storagetest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// readChecks test pages and listings.
var readChecks = []check{
	{"read/pages of every shape", (*kit).pages},
	{"read/pages end at their limits", (*kit).pageLimits},
	{"read/where there is nothing", (*kit).readsNothing},
	{"read/a frame belongs to the reader", (*kit).framesAreIndependent},
	{"read/one frame for everything", (*kit).framesAreReused},
	{"read/subjects are left out by drivers that filter", (*kit).filters},
	{"read/lists of logs", (*kit).listsLogs},
	{"read/lists of documents", (*kit).listsDocuments},
	{"read/documents belong to the reader", (*kit).documentsAreIndependent},
}

// reads compares all pages of a query with the model.
func (s *session) reads(q storage.Query) {
	s.t.Helper()
	records, err := Records(context.Background(), s.store, q)
	if err != nil {
		s.t.Fatalf("%v", err)
	}
	if err := sameRecords(records, only(s.model.Logs[q.Log].Answer(&q), q.Fields)); err != nil {
		s.t.Fatalf("%s: %v", describeQuery(&q), err)
	}
}

// fillWithGaps fills log A with records of many sizes, with gaps of many sizes between them.
func (s *session) fillWithGaps() {
	s.t.Helper()
	s.must(create(logA), create(logB))
	s.must(add(logA, upTo(3, 60)...))
	s.must(add(logB, upTo(1, 10)...)) // stored between the records of log A
	s.must(add(logA, upTo(61, 120)...), add(logA, 500, 501, 1<<40, 1<<40+1))
	s.must(remove(logA, one(4), storage.Range{First: 10, Last: 15}, storage.Range{First: 50, Last: 70}, one(120)))
}

func (k *kit) pages() {
	s := k.open()
	s.fillWithGaps()
	edges := []uint64{0, 1, 3, 4, 9, 12, 16, 49, 60, 71, 119, 121, 500, 501, 1 << 40, 1<<40 + 1, 1 << 50, ^uint64(0)}
	sizes := []struct{ records, bytes int }{
		{0, 0}, {1, 0}, {3, 0}, {50, 0}, {0, 1}, {0, 300}, {5, 200}, {1 << 20, 1 << 20},
	}
	n := 0
	for _, from := range edges {
		for _, to := range edges {
			size := sizes[n%len(sizes)]
			n++
			q := storage.Query{
				Log: logA, From: from, To: to, Fields: storage.Fields(n % 8),
				MaxRecords: size.records, MaxBytes: size.bytes,
			}
			s.reads(q)
			q.Reverse = true
			s.reads(q)
		}
	}
	lists := [][]uint64{
		{3}, {4}, {1}, {0}, {1 << 62}, {3, 5, 500}, {4, 5, 10, 11, 16, 60, 71}, {501, 3, 119, 71}, upTo(1, 130),
		{1 << 40, 7, ^uint64(0)},
	}
	for i, list := range lists {
		for _, size := range sizes {
			s.reads(storage.Query{
				Log: logA, Seqs: list, Fields: storage.Fields(i % 8), MaxRecords: size.records, MaxBytes: size.bytes,
			})
		}
	}
	s.restart()
	if s.persistent() {
		for _, size := range sizes {
			s.reads(storage.Query{Log: logA, Fields: storage.AllFields, MaxRecords: size.records, MaxBytes: size.bytes})
			s.reads(storage.Query{
				Log: logA, Fields: storage.AllFields, MaxRecords: size.records, MaxBytes: size.bytes, Reverse: true,
			})
		}
	}
}

// pageLimits checks that a page has a record whenever one matches, and sets More when others remain.
func (k *kit) pageLimits() {
	s := k.open()
	s.fillWithGaps()
	var frame storage.Frame
	for _, q := range []storage.Query{
		{Log: logA, MaxRecords: 1}, {Log: logA, MaxBytes: 1, Fields: storage.AllFields},
		{Log: logA, From: 50, MaxRecords: 2}, {Log: logA, From: 502, To: 1 << 41, MaxRecords: 1},
		{Log: logA, Reverse: true, MaxRecords: 1}, {Log: logA, To: 65, Reverse: true, MaxRecords: 1},
		{Log: logA, Seqs: []uint64{1, 2, 4, 71, 72}, MaxRecords: 1},
	} {
		if err := s.store.Read(context.Background(), &q, &frame); err != nil {
			k.Fatal(err)
		}
		if len(frame.Records) == 0 || !frame.More {
			k.Errorf("%s: %d records, more: %v; there are several", describeQuery(&q), len(frame.Records), frame.More)
		}
	}
}

func (k *kit) readsNothing() {
	s := k.open()
	s.must(create(logA), create(logB))
	s.reads(storage.Query{Log: logA})
	s.reads(storage.Query{Log: logA, Reverse: true})
	s.reads(storage.Query{Log: logA, Seqs: []uint64{1}})
	s.must(add(logA, upTo(1, 9)...))
	s.must(remove(logA, everything))
	for _, q := range []storage.Query{{}, {From: 5}, {From: 9, To: 5}, {To: 3}, {From: 100}, {Seqs: []uint64{3, 9}}} {
		q.Log = logA
		q.Fields = storage.AllFields
		s.reads(q)
		q.Reverse = true
		s.reads(q)
	}
	s.must(drop(logA))
	var frame storage.Frame
	for _, q := range []storage.Query{{Log: logA}, {Log: logA, Seqs: []uint64{1}}, {Log: logD, Reverse: true}} {
		if err := s.store.Read(context.Background(), &q, &frame); !errors.Is(err, storage.ErrNoLog) {
			k.Errorf("%s: %v, want: %v", describeQuery(&q), err, storage.ErrNoLog)
		}
	}
	s.reads(storage.Query{Log: logB})
}

// framesAreIndependent holds a page while its records are removed, overwritten and compacted. It also overwrites
// another page, to check that it shares no memory with the store.
func (k *kit) framesAreIndependent() {
	s := k.open()
	ctx := context.Background()
	s.must(create(logA))
	s.must(add(logA, upTo(1, 200)...))
	q := storage.Query{Log: logA, Fields: storage.AllFields}
	var held, scribbled storage.Frame
	if err := s.store.Read(ctx, &q, &held); err != nil {
		k.Fatal(err)
	}
	if err := s.store.Read(ctx, &q, &scribbled); err != nil {
		k.Fatal(err)
	}
	want := s.model.Logs[logA].Answer(&q)[:len(held.Records)]
	for _, r := range scribbled.Records {
		scribble(r.Subject, r.Header, r.Payload)
	}
	s.verify()
	s.must(after(logA, 100), addVersion(logA, 1, upTo(101, 200)...))
	s.must(before(logA, 150))
	s.must(drop(logA), create(logA))
	s.must(addVersion(logA, 2, upTo(1, 200)...))
	if err := sameRecords(held.Records, want); err != nil {
		k.Errorf("a page changed after it was read: %v", err)
	}
	s.verify()
}

// framesAreReused reads pages of all sizes into one frame.
func (k *kit) framesAreReused() {
	s := k.open()
	s.must(create(logA))
	s.must(add(logA, upTo(1, 50)...))
	large := summed(storage.Record{Seq: 51, Payload: make([]byte, 100_000)})
	s.must(storage.Op{Kind: storage.Append, Log: logA, Records: []storage.Record{large}})
	var frame storage.Frame
	for n := range 40 {
		q := storage.Query{
			Log: logA, From: uint64(n*7%52 + 1), MaxRecords: n%9 + 1, Fields: storage.AllFields, Reverse: n%2 == 1,
		}
		if err := s.store.Read(context.Background(), &q, &frame); err != nil {
			k.Fatal(err)
		}
		if err := sameRecords(frame.Records, s.model.Logs[logA].Answer(&q)[:len(frame.Records)]); err != nil {
			k.Errorf("%s: %v", describeQuery(&q), err)
		}
	}
}

// filters reads with a subject filter. A driver may return other records too, but must return all that match.
func (k *kit) filters() {
	s := k.open()
	s.must(create(logA))
	s.must(add(logA, upTo(1, 60)...))
	for _, filter := range []struct {
		subjects []string
		matches  func(seq uint64) bool
	}{
		{[]string{"orders.1.3"}, func(seq uint64) bool { return seq%5 == 3 }},
		{[]string{"orders.*.0", "orders.1.4"}, func(seq uint64) bool { return seq%5 == 0 || seq%5 == 4 }},
		{[]string{"orders.>"}, func(uint64) bool { return true }},
		{[]string{"other.>"}, func(uint64) bool { return false }},
		{[]string{"orders.1"}, func(uint64) bool { return false }},
	} {
		for _, reverse := range []bool{false, true} {
			q := storage.Query{
				Log: logA, Subjects: filter.subjects, Fields: storage.AllFields, MaxRecords: 4, Reverse: reverse,
			}
			records, err := Records(context.Background(), s.store, q)
			if err != nil {
				k.Fatal(err)
			}
			others := func(r storage.Record) bool { return !filter.matches(r.Seq) }
			want := slices.DeleteFunc(s.model.Logs[logA].Answer(&q), others)
			if err := sameRecords(slices.DeleteFunc(records, others), want); err != nil {
				k.Errorf("subjects %q: %v", filter.subjects, err)
			}
		}
	}
}

func (k *kit) listsLogs() {
	s := k.open()
	var ids []storage.LogID
	for n := range 20 {
		id := storage.LogID{byte(n * 37), 7: byte(n), 15: byte(255 - n)}
		s.must(create(id), add(id, upTo(1, uint64(n+1))...))
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b storage.LogID) int { return slices.Compare(a[:], b[:]) })
	for i, from := range append(ids, storage.LogID{}, storage.LogID{15: 1}, ids[3].Next(), storage.LogID{0xff, 0xff}) {
		for _, n := range []int{1, 2, 7, 20, 1000} {
			got, err := s.store.Logs(context.Background(), from, n)
			if err != nil {
				k.Fatal(err)
			}
			want := slices.DeleteFunc(slices.Clone(ids), func(id storage.LogID) bool {
				return slices.Compare(id[:], from[:]) < 0
			})
			want = want[:min(n, len(want))]
			if len(got) != len(want) {
				k.Fatalf("%d: %d logs from %v on, %d asked for: %d, want %d", i, len(ids), from, n, len(got), len(want))
			}
			for j, info := range got {
				if err := sameInfo(info, s.model.Logs[want[j]].Info(want[j])); err != nil {
					k.Errorf("logs from %v on: %v", from, err)
				}
			}
		}
	}
}

func (k *kit) listsDocuments() {
	s := k.open()
	keys := []string{
		"\x00", "\x00\x00", "\x01", "A", "a", "a\x00", "a\x00b", "a/", "aa", "b", "b\xff", "c",
		"\x7f", "\x80", "é", "\xff", "\xff\x00", "\xff\xff",
	}
	for i, key := range keys {
		s.must(put(key, fmt.Sprint(i), uint64(i+1)))
	}
	all := sortedDocuments(s.model)
	bounds := append([]string{""}, keys...)
	for _, from := range bounds {
		for _, to := range append(bounds, "zz") {
			end := []byte(to)
			if to == "" {
				end = nil
			}
			want := slices.DeleteFunc(slices.Clone(all), func(d storage.Document) bool {
				return string(d.Key) < from || end != nil && string(d.Key) >= to
			})
			got, err := Documents(context.Background(), s.store, []byte(from), end)
			if err != nil {
				k.Fatal(err)
			}
			if err := sameDocuments(got, want); err != nil {
				k.Errorf("from %q to %q: %v", from, to, err)
			}
		}
	}
	for _, n := range []int{1, len(keys) - 1, len(keys), len(keys) + 1, 100_000} {
		got, err := s.store.Documents(context.Background(), nil, nil, n)
		if err != nil {
			k.Fatal(err)
		}
		if err := sameDocuments(got, all[:min(n, len(all))]); err != nil {
			k.Errorf("%d asked for: %v", n, err)
		}
	}
}

func (k *kit) documentsAreIndependent() {
	s := k.open()
	s.must(put("k", "first value", 1), put("l", "another", 1))
	list, err := s.store.Documents(context.Background(), nil, nil, 2)
	if err != nil || len(list) != 2 {
		k.Fatalf("%d documents, %v", len(list), err)
	}
	s.must(put("k", "later value", 2), del("l"))
	if string(list[0].Value) != "first value" || string(list[1].Value) != "another" {
		k.Errorf("documents changed after they were read: %q, %q", list[0].Value, list[1].Value)
	}
	list, err = s.store.Documents(context.Background(), nil, nil, 1)
	if err != nil || len(list) != 1 {
		k.Fatalf("%d documents, %v", len(list), err)
	}
	scribble(list[0].Key, list[0].Value)
	s.verify()
}
