package storagetest

import (
	"bytes"
	"context"
	"errors"
	"math"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// integrityChecks test that a store returns bytes exactly as they were written, or not at all.
var integrityChecks = []check{
	{"integrity/records of every shape", (*kit).shapes},
	{"integrity/sums are kept as given", (*kit).keepsSums},
	{"integrity/an intact store is found intact", (*kit).checksIntact},
	{"integrity/a damaged record", (*kit).damagedRecord},
	{"integrity/a damaged record is repaired", (*kit).repairs},
	{"integrity/what cannot be written", (*kit).survivesWriteFailure},
}

// shapes stores records and documents with all kinds of bytes and sizes.
func (k *kit) shapes() {
	s := k.open()
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	large := bytes.Repeat(every, 4096) // 1 MiB
	records := []storage.Record{
		{},
		{Time: -1, Payload: []byte{0}},
		{Time: math.MaxInt64, Subject: []byte("s")},
		{Time: math.MinInt64, Header: []byte("h")},
		{Subject: every[1:], Header: every, Payload: every},
		{
			Subject: []byte("\xff\xfe'\"\\%_;--"), Header: []byte("\r\n\x00"),
			Payload: []byte("'); DROP TABLE records; --"),
		},
		{Subject: []byte("größe.日本"), Payload: []byte(strings.Repeat("\x00", 1000))},
		{Subject: []byte("large"), Payload: large},
		{Header: large[:60_000], Payload: large[:70_001]},
	}
	limits := s.limits()
	fits := func(n, limit int) bool { return limit == 0 || n <= limit }
	s.must(create(logA))
	for i, r := range records {
		r.Seq = uint64(i + 1)
		if fits(r.Size(), limits.Record) && fits(r.Size(), limits.Batch) &&
			fits(len(r.Subject), limits.Subject) && fits(len(r.Header), limits.Header) {
			s.must(storage.Op{Kind: storage.Append, Log: logA, Records: []storage.Record{summed(r)}})
		}
	}
	s.must(put(string(every[1:200]), string(every), 1))
	s.must(put("'; DROP TABLE documents; --", "\x00", 1))
	s.must(put("\xff\xfe", "\xff", 1))
	s.verify()
	s.reopen()
	s.restart()
	s.verify()
}

// keepsSums submits a record and a document with wrong checksums. A driver may detect that, but must not correct the
// checksums.
func (k *kit) keepsSums() {
	if k.Layer {
		k.skip("a layer computes the checksums itself")
	}
	s := k.open()
	s.must(create(logA))
	s.must(add(logA, 1))
	wrong := add(logA, 2)
	wrong.Records[0].Sum ^= 1 << 7
	document := put("k", "v", 1)
	document.Document.Sum ^= 1
	s.must(wrong)
	s.must(document)
	s.must(put("a", "a list that ends after this one must say why", 1))
	s.must(add(logA, 3))
	for range 2 {
		ctx := context.Background()
		for _, seq := range []uint64{1, 2, 3} {
			q := storage.Query{Log: logA, Fields: storage.AllFields, Seqs: []uint64{seq}}
			records, err := Records(ctx, s.store, q)
			var damage *storage.DamageError
			if seq == 2 && errors.As(err, &damage) && damage.Range.Contains(2) {
				continue
			}
			if err == nil {
				err = sameRecords(records, s.model.Logs[logA].Answer(&q))
			}
			if err != nil {
				k.Errorf("record %d: %v", seq, err)
			}
		}
		documents, err := Documents(ctx, s.store, nil, nil)
		var damage *storage.DamageError
		if !errors.As(err, &damage) || string(damage.Key) != "k" {
			if err == nil {
				err = sameDocuments(documents, sortedDocuments(s.model))
			}
			if err != nil {
				k.Errorf("document: %v", err)
			}
		}
		s.restart()
		if !s.persistent() {
			return
		}
	}
}

// findDamage checks a whole store, one slice at a time, and returns the damage.
func (s *session) findDamage(budget int64) []storage.Damage {
	s.t.Helper()
	var found []storage.Damage
	var cursor []byte
	for range 100_000 {
		slice, err := s.store.Check(context.Background(), cursor, budget)
		if err != nil {
			s.t.Fatalf("check: %v", err)
		}
		if slice.Bytes < 0 {
			s.t.Fatalf("check read %d bytes", slice.Bytes)
		}
		found = append(found, slice.Damage...)
		cursor = slice.Cursor
		if cursor == nil {
			return found
		}
	}
	s.t.Fatalf("checking a small store with a budget of %d bytes does not end", budget)
	return nil
}

func (k *kit) checksIntact() {
	s := k.open()
	look := func() {
		for _, budget := range []int64{1, 100, 5000, 1 << 30} {
			if found := s.findDamage(budget); len(found) > 0 {
				k.Errorf("found %+v", found)
			}
		}
	}
	look()
	s.fillWithGaps()
	s.must(create(logC), create(logD), add(logD, upTo(1, 20)...))
	for _, key := range []string{"a", "b", "c"} {
		s.must(put(key, strings.Repeat(key, 500), 1))
	}
	look()
	s.must(drop(logB), before(logA, 80), remove(logD, storage.Range{First: 3, Last: 17}), del("b"))
	s.must(after(logA, 500), addVersion(logA, 1, upTo(501, 540)...))
	look()
	s.reopen()
	s.restart()
	look()
	s.verify()
}

// damaged returns a store in which log A has records 1 to 40, and record 20 is damaged.
func (k *kit) damaged() *session {
	s, text := k.openFresh(k.TB)
	if k.Damage == nil {
		k.skip("corrupting stored data needs the Damage hook of a Go test")
	}
	s.must(create(logA), create(logB))
	for seq := range uint64(40) {
		r := record(logA, 0, seq+1)
		r.Payload = bytes.Repeat([]byte{byte(seq)}, 5000)
		s.must(storage.Op{Kind: storage.Append, Log: logA, Records: []storage.Record{summed(r)}}, add(logB, seq+1))
	}
	s.close()
	s.store = nil
	k.Damage(k.TB, text, logA, 20)
	damaged := k.openSettings(k.TB, s.settings)
	damaged.model = s.model
	return damaged
}

func (k *kit) damagedRecord() {
	s := k.damaged()
	s.servesAround(20)
	if err := sameRecords(s.all(logB), s.model.Logs[logB].Records); err != nil {
		k.Errorf("the undamaged log: %v", err)
	}
	reported := false
	for _, d := range s.findDamage(1 << 20) {
		reported = reported || d.Log == logA && d.Range.Contains(20)
	}
	if !reported {
		k.Error("Check does not report the damaged record")
	}
	s.must(remove(logA, one(20)))
	s.verify()
	if found := s.findDamage(1 << 20); len(found) > 0 {
		k.Errorf("a removed record is still reported as damaged: %+v", found)
	}
	s.restart()
	s.verify()
}

// servesAround checks that all records except the damaged one can be read, and that reading that one reports damage, in
// both directions.
func (s *session) servesAround(damaged uint64) {
	s.t.Helper()
	ctx := context.Background()
	whole := s.model.Logs[logA]
	for _, q := range []storage.Query{{From: 1}, {Reverse: true}, {Seqs: upTo(1, 40)}} {
		q.Log = logA
		q.Fields = storage.AllFields
		q.MaxRecords = pageSize
		records, err := Records(ctx, s.store, q)
		var damage *storage.DamageError
		if !errors.As(err, &damage) || !damage.Range.Contains(damaged) || damage.Log != logA {
			s.t.Fatalf("%s: %v, want damage of %d", describeQuery(&q), err, damaged)
		}
		want := whole.Answer(&q)
		for i := range want {
			if damage.Range.Contains(want[i].Seq) {
				want = want[:i]
				break
			}
		}
		if err := sameRecords(records, want); err != nil {
			s.t.Errorf("up to the damage: %s: %v", describeQuery(&q), err)
		}
		if damage.Range != one(damaged) {
			s.t.Errorf("damage reported for %+v, want only record %d", damage.Range, damaged)
		}
	}
	for _, q := range []storage.Query{{From: damaged + 1}, {To: damaged - 1}} {
		q.Log = logA
		q.Fields = storage.AllFields
		s.reads(q)
	}
}

// all reads a whole log.
func (s *session) all(log storage.LogID) []storage.Record {
	s.t.Helper()
	records, err := Records(context.Background(), s.store, storage.Query{Log: log, Fields: storage.AllFields})
	if err != nil {
		s.t.Fatalf("log %v: %v", log, err)
	}
	return records
}

func (k *kit) repairs() {
	s := k.damaged()
	s.servesAround(20)
	lost := s.model.Logs[logA].Records[19]
	s.must(storage.Op{Kind: storage.Repair, Log: logA, Records: []storage.Record{lost}})
	s.verify()
	if found := s.findDamage(1 << 20); len(found) > 0 {
		k.Errorf("a repaired record is still reported as damaged: %+v", found)
	}
	s.restart()
	s.verify()
}

// survivesWriteFailure makes writes fail under an open store, ends the failure, and continues.
func (k *kit) survivesWriteFailure() {
	if k.Break == nil {
		k.skip("making writes fail needs the Break hook of a Go test")
	}
	s, text := k.openFresh(k.TB)
	s.must(create(logA))
	s.must(add(logA, upTo(1, 50)...))
	mend := k.Break(k.TB, text)
	for seq := uint64(51); seq < 60; seq++ {
		if _, err := s.submit(storage.Durable, add(logA, seq)); err != nil && !errors.Is(err, storage.ErrStopped) {
			k.Errorf("submit: %v", err)
		}
	}
	failed := 0
	taken := s.pending
	s.pending = nil
	for _, sub := range taken {
		if err := s.wait(sub); err != nil {
			failed++
		} else if failed > 0 {
			k.Errorf("batch %d was done after one that failed", sub.batch.Number)
		}
	}
	if failed == 0 {
		k.Fatal("nothing failed")
	}
	s.stopped()
	if records := s.all(logA); len(records) < 50+len(taken)-failed {
		k.Errorf("%d records can be read, %d are done", len(records), 50+len(taken)-failed)
	}
	mend()
	opening, err := s.store.Reopen(context.Background())
	if err != nil {
		k.Fatalf("reopen: %v", err)
	}
	for _, sub := range taken {
		if sub.batch.Number <= opening.Previous.Number {
			if err := s.apply(sub.batch); err != nil {
				k.Fatal(err)
			}
		} else if sub.err == nil {
			k.Errorf("batch %d was done, but is not among those applied", sub.batch.Number)
		}
	}
	s.last = storage.State{Epoch: opening.Previous.Epoch, Number: opening.Previous.Number}
	s.beginEpoch(opening)
	s.verify()
	s.must(add(logA, s.model.Logs[logA].Last+1))
	s.restart()
	s.verify()
}
