package memory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestConformance(t *testing.T) {
	for name, settings := range map[string]string{"without a bound": `{}`, "bounded": `{"max_bytes": "1G"}`} {
		t.Run(name, func(t *testing.T) {
			storagetest.Run(t, suite(settings))
		})
	}
}

func suite(settings string) storagetest.Suite {
	return storagetest.Suite{
		Driver:    Driver{},
		Settings:  func(testing.TB) string { return settings },
		Invalid:   map[string]string{"unknown field": `{"dir": "/data"}`, "negative": `{"max_bytes": -1}`, "not a size": `{"max_bytes": "many"}`},
		Histories: testsize.Pick(20, 100), Steps: 40,
	}
}

// opened is a store for a test of this driver's own.
func opened(t testing.TB, settings string) *store {
	t.Helper()
	read, err := conformance.Settings(t, table, settings)
	if err != nil {
		t.Fatal(err)
	}
	s, _, err := Driver{}.Open(context.Background(), read, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	return s.(*store)
}

// do submits a batch and returns why it failed.
func (s *store) do(ops ...storage.Op) error {
	var failure error
	b := &storage.Batch{Epoch: s.epoch, Number: s.number + 1, Ops: ops}
	if err := s.Submit(b, func(err error) { failure = err }); err != nil {
		return err
	}
	return failure
}

func (s *store) must(t testing.TB, ops ...storage.Op) {
	t.Helper()
	if err := s.do(ops...); err != nil {
		t.Fatal(err)
	}
}

var (
	logID    = storage.LogID{1}
	created  = storage.Op{Kind: storage.Create, Log: logID}
	allOfLog = storage.Op{Kind: storage.Remove, Log: logID, Ranges: []storage.Range{{First: 1, Last: 1 << 60}}}
)

// appended are records with payloads of so many bytes, from first on.
func appended(first uint64, sizes ...int) storage.Op {
	op := storage.Op{Kind: storage.Append, Log: logID}
	for i, size := range sizes {
		r := storage.Record{Seq: first + uint64(i), Subject: []byte("orders.new"), Payload: bytes.Repeat([]byte{'p'}, size)}
		r.Sum = storage.RecordSum(&r)
		op.Records = append(op.Records, r)
	}
	return op
}

// A store that is full says so, keeps what it has, and goes on when there is room.
func TestFull(t *testing.T) {
	for _, size := range []int{0, 100, 5000, 300_000} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			const limit = 1 << 20
			s := opened(t, `{"max_bytes": "1M"}`)
			s.must(t, created)
			stored := uint64(0)
			for {
				err := s.do(appended(stored+1, size))
				if errors.Is(err, storage.ErrFull) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				if stored++; s.memory > limit {
					t.Fatalf("%d bytes are taken after %d records", s.memory, stored)
				}
			}
			if least := uint64(limit / 2 / (size + 100)); stored < least {
				t.Errorf("full after %d records, want %d at least", stored, least)
			}
			if err := s.do(created); !errors.Is(err, storage.ErrStopped) {
				t.Errorf("after it was full: %v", err)
			}
			opening, err := s.Reopen(context.Background())
			if err != nil || opening.Previous.Records != stored {
				t.Fatalf("reopened: %+v, %v", opening, err)
			}
			s.must(t, storage.Op{Kind: storage.TruncateBefore, Log: logID, Seq: stored})
			s.must(t, appended(stored+1, size))
		})
	}
}

func TestDocumentsFill(t *testing.T) {
	s := opened(t, `{"max_bytes": "100K"}`)
	put := func(key string) error {
		return s.do(storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte(key), Value: make([]byte, 60_000), Revision: 1}})
	}
	if err := put("a"); err != nil {
		t.Fatal(err)
	}
	if err := put("b"); !errors.Is(err, storage.ErrFull) {
		t.Errorf("the second of two that do not fit: %v", err)
	}
}

// Whatever was done in between, an empty store takes nothing.
func TestMemoryIsGivenBack(t *testing.T) {
	s := opened(t, `{}`)
	random := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		s.must(t, created)
		for range 60 {
			last := s.logs[logID].last
			some := last - random.Uint64N(last+1)
			s.must(t, appended(last+1, random.IntN(10), random.IntN(3000), random.IntN(100)))
			s.must(t, []storage.Op{
				{Kind: storage.Remove, Log: logID, Ranges: []storage.Range{{First: some + 1, Last: some + 1 + random.Uint64N(20)}}},
				{Kind: storage.TruncateBefore, Log: logID, Seq: min(some, 40)},
				{Kind: storage.TruncateAfter, Log: logID, Seq: max(some, last)},
			}[random.IntN(3)])
			s.must(t, storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte("k"), Value: make([]byte, random.IntN(500)), Revision: 1}})
		}
		s.must(t, allOfLog)
		if l := s.logs[logID]; l.memory != 0 || l.bytes != 0 || len(l.chunks) != 0 {
			t.Fatalf("an empty log takes %d bytes in %d chunks", l.memory, len(l.chunks))
		}
		s.must(t, storage.Op{Kind: storage.Drop, Log: logID}, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte("k")}})
		if s.memory != 0 || s.applied.Records != 0 || s.applied.Bytes != 0 {
			t.Fatalf("an empty store takes %d bytes: %+v", s.memory, s.applied)
		}
	}
}

// What is left of a log after most of it was removed must not keep the memory of all of it.
func TestScatteredRemainders(t *testing.T) {
	s := opened(t, `{}`)
	s.must(t, created)
	const records, every = 50_000, 500
	for first := uint64(1); first < records; first += 100 {
		s.must(t, appended(first, make([]int, 100)...))
	}
	full := s.memory
	for seq := uint64(1); seq <= records; seq++ {
		if seq%every != 0 {
			s.must(t, storage.Op{Kind: storage.Remove, Log: logID, Ranges: []storage.Range{{First: seq, Last: seq}}})
		}
	}
	if l := s.logs[logID]; l.count != records/every || s.memory > full/50 {
		t.Errorf("%d records of %d take %d bytes of %d, in %d chunks", l.count, records, s.memory, full, len(l.chunks))
	}
}

func TestCheckFindsDamage(t *testing.T) {
	s := opened(t, `{}`)
	s.must(t, created)
	s.must(t, appended(1, make([]int, 500)...), storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte("k"), Value: []byte("v"), Revision: 1, Sum: 1}})
	c := s.logs[logID].chunks[0]
	damaged := c.seq(3)
	c.record(3).Subject[0] ^= 1
	var found []storage.Damage
	for cursor := []byte(nil); ; {
		slice, err := s.Check(context.Background(), cursor, 1000)
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, slice.Damage...)
		if cursor = slice.Cursor; cursor == nil {
			break
		}
	}
	if len(found) != 2 || found[0].Range != (storage.Range{First: damaged, Last: damaged}) || string(found[1].Key) != "k" {
		t.Errorf("found %+v, want record %d and document k", found, damaged)
	}
}

// What was erased is nowhere in the store's memory, also when its chunk was packed before.
func TestErase(t *testing.T) {
	s := opened(t, `{}`)
	s.must(t, created)
	secret := storage.Record{Seq: 300, Subject: []byte("SECRET"), Header: []byte("SECRET"), Payload: []byte("SECRET")}
	s.must(t, appended(1, make([]int, 299)...), storage.Op{Kind: storage.Append, Log: logID, Records: []storage.Record{secret}})
	pages := func() (all [][]byte) {
		for _, c := range s.logs[logID].chunks {
			all = append(all, c.page)
		}
		return all
	}
	before := pages()
	s.must(t, storage.Op{Kind: storage.Remove, Log: logID, Ranges: []storage.Range{{First: 2, Last: 299}}}) // packs
	s.must(t, storage.Op{Kind: storage.Remove, Log: logID, Ranges: []storage.Range{{First: 300, Last: 300}}, Erase: true})
	for _, page := range append(before, pages()...) {
		if bytes.Contains(page, []byte("SECRET")) {
			t.Error("the erased record is still there")
		}
	}
}
