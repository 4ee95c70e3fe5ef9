package storagetest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// orderChecks test ordering, atomicity, and the fate of batches that follow a refused one.
var orderChecks = []check{
	{"order/done comes in the order of Submit", (*kit).doneInOrder},
	{"order/batches build upon each other unwaited", (*kit).dependentBatches},
	{"order/numbers go up by one", (*kit).numbers},
	{"order/a refused batch stops the store", (*kit).refusedStops},
	{"order/what came behind is submitted again", (*kit).resubmits},
	{"order/what is done can be seen", (*kit).doneIsVisible},
	{"order/more than the store takes at once", (*kit).busy},
	{"order/a batch is not changed", (*kit).leavesBatch},
	{"order/a batch is the submitter's again when done", (*kit).keepsNoBatch},
	{"order/deferred batches", (*kit).deferred},
	{"order/batches that are lent", (*kit).lent},
}

// mustSubmit submits a batch without waiting, and fails the test if Submit returns an error.
func (s *session) mustSubmit(durability storage.Durability, ops ...storage.Op) *submission {
	s.t.Helper()
	sub, err := s.submit(durability, ops...)
	if err != nil {
		s.t.Fatalf("submit: %v", err)
	}
	return sub
}

func (k *kit) doneInOrder() {
	s := k.open()
	s.must(create(logA), create(logB))
	for seq := range uint64(200) {
		// Mix large and small, durable and deferred batches. None may overtake another.
		durability := storage.Durability(seq % 2)
		if seq%10 == 0 {
			large := summed(storage.Record{Seq: seq + 1, Payload: make([]byte, 20_000)})
			s.mustSubmit(durability, storage.Op{Kind: storage.Append, Log: logB, Records: []storage.Record{large}})
		} else {
			s.mustSubmit(durability, add(logA, seq+1))
		}
	}
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.verify()
	s.restart()
	s.verify()
}

// dependentBatches submits batches that would each be refused without the previous one.
func (k *kit) dependentBatches() {
	s := k.open()
	s.mustSubmit(storage.Durable, create(logA))
	revision := uint64(0)
	for round := range 20 {
		first := uint64(round*3 + 1)
		s.mustSubmit(storage.Deferred, addVersion(logA, round, first, first+1, first+2, first+3))
		s.mustSubmit(storage.Durable, after(logA, first+2))
		s.mustSubmit(storage.Durable, ifRevision(revision, put("k", fmt.Sprint(round), revision+3)))
		revision += 3
	}
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.verify()
}

func (k *kit) numbers() {
	s := k.open()
	s.must(create(logA))
	for _, wrong := range []struct {
		what   string
		number uint64
	}{{"0", 0}, {"the last again", 1}, {"one too high", 3}, {"far too high", 1 << 60}} {
		b := &storage.Batch{Epoch: s.opening.Epoch, Number: wrong.number, Ops: []storage.Op{add(logA, 1)}}
		if err := s.store.Submit(b, func(error) {}); !errors.Is(err, storage.ErrMalformed) {
			k.Errorf("number %s: %v, want: %v", wrong.what, err, storage.ErrMalformed)
		}
	}
	for _, wrong := range []struct {
		what  string
		epoch uint64
	}{{"0", 0}, {"one too low", s.opening.Epoch - 1}, {"one too high", s.opening.Epoch + 1}} {
		b := &storage.Batch{Epoch: wrong.epoch, Number: 2, Ops: []storage.Op{add(logA, 1)}}
		if err := s.store.Submit(b, func(error) {}); !errors.Is(err, storage.ErrFenced) {
			k.Errorf("epoch %s: %v, want: %v", wrong.what, err, storage.ErrFenced)
		}
	}
	s.must(add(logA, 1))
	s.verify()
}

// refusedStops submits an invalid batch between valid ones, without waiting for any.
func (k *kit) refusedStops() {
	s := k.open()
	s.must(create(logA))
	for seq := range uint64(5) {
		s.mustSubmit(storage.Durable, add(logA, seq+1))
	}
	s.mustSubmit(storage.Durable, add(logA, 6), put("k", "v", 1), create(logA))
	for seq := range uint64(5) {
		if _, err := s.submit(storage.Durable, add(logA, seq+6)); err != nil && !errors.Is(err, storage.ErrStopped) {
			k.Fatalf("submit after a refused batch: %v", err)
		}
	}
	if err := s.waitAll(); !errors.Is(err, storage.ErrLogExists) {
		k.Fatalf("%v, want: %v", err, storage.ErrLogExists)
	}
	s.stopped()
	s.verify()
	s.stopped()
	s.reopen()
	s.verify()
	s.must(add(logA, 6))
	s.restart()
	s.verify()
}

// resubmits recovers from a refusal as a host does: it reopens without waiting, reads which batches were applied, and
// submits the rest again.
func (k *kit) resubmits() {
	s := k.open()
	s.must(create(logA))
	history := [][]storage.Op{{add(logA, 1)}, {add(logA, 2)}, {add(logA, 2)}, {add(logA, 3)}, {put("k", "v", 1)}}
	for _, ops := range history {
		if _, err := s.submit(storage.Durable, ops...); err != nil && !errors.Is(err, storage.ErrStopped) {
			k.Fatalf("submit: %v", err)
		}
	}
	unwaited := s.pending
	opening, err := s.store.Reopen(context.Background())
	if err != nil {
		k.Fatalf("reopen: %v", err)
	}
	for _, sub := range unwaited {
		select {
		case <-sub.done:
		default:
			k.Fatalf("batch %d was not done when Reopen returned", sub.batch.Number)
		}
	}
	if err := s.waitAll(); !errors.Is(err, storage.ErrSequence) {
		k.Fatalf("%v, want: %v", err, storage.ErrSequence)
	}
	applied := opening.Previous.Number
	s.beginEpoch(opening)
	for _, ops := range history[applied:] { // batch 1 created the log, so this also skips the refused one
		s.must(ops...)
	}
	s.verify()
	s.restart()
	s.verify()
}

// doneIsVisible reads each batch's data as soon as its callback has run.
func (k *kit) doneIsVisible() {
	s := k.open()
	s.must(create(logA), create(logB))
	for seq := range uint64(100) {
		key := fmt.Sprintf("k%03d", seq)
		sub := s.mustSubmit(storage.Durability(seq%2), add(logB, seq+1), add(logA, seq+1), put(key, "v", 1))
		if err := s.wait(sub); err != nil {
			k.Fatal(err)
		}
		for _, log := range []storage.LogID{logA, logB} {
			records, err := Records(context.Background(), s.store, storage.Query{Log: log, From: seq + 1})
			if err != nil || len(records) != 1 {
				k.Fatalf("record %d is done, reading it: %d records, %v", seq+1, len(records), err)
			}
		}
		documents, err := s.store.Documents(context.Background(), []byte(key), nil, 1)
		if err != nil || len(documents) != 1 {
			k.Fatalf("document %s is done, reading it: %d documents, %v", key, len(documents), err)
		}
	}
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.verify()
}

// busy submits large batches as fast as it can, and retries each one that gets ErrBusy.
func (k *kit) busy() {
	const size, most = 64 << 10, 200
	s := k.open()
	s.must(create(logA))
	payload := make([]byte, size)
	for n := range uint64(most) {
		r := summed(storage.Record{Seq: n + 1, Payload: payload})
		op := storage.Op{Kind: storage.Append, Log: logA, Records: []storage.Record{r}}
		_, err := s.submit(storage.Durable, op, remove(logA, one(n+1)))
		if err == nil {
			continue
		}
		if !errors.Is(err, storage.ErrBusy) {
			k.Fatalf("submit: %v", err)
		}
		if err := s.waitAll(); err != nil {
			k.Fatal(err)
		}
		s.must(op, remove(logA, one(n+1))) // the number was not used, and there is room again
	}
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.verify()
}

// everyKind returns a batch with every kind of operation that needs no capability.
func everyKind() []storage.Op {
	return []storage.Op{
		create(logB), add(logB, 1, 2, 3, 7), remove(logB, one(2), storage.Range{First: 5, Last: 6}), before(logB, 2),
		after(logB, 6), addVersion(logB, 1, 7),
		repair(logB, 7), accept(logB), create(logC), drop(logC),
		put("k", "value", 1), ifRevision(1, put("k", "other", 2)), put("gone", "v", 1), del("gone"),
	}
}

func (k *kit) leavesBatch() {
	s := k.open()
	ops := everyKind()
	s.must(ops...)
	if !reflect.DeepEqual(ops, everyKind()) {
		k.Error("the batch was changed")
	}
	s.verify()
}

// keepsNoBatch overwrites all of a batch's memory once the batch is done.
func (k *kit) keepsNoBatch() {
	s := k.open()
	ops := everyKind()
	s.must(ops...)
	for i := range ops {
		scribble(ops[i].Document.Key, ops[i].Document.Value)
		for _, r := range ops[i].Records {
			scribble(r.Subject, r.Header, r.Payload)
		}
		clear(ops[i].Records)
		clear(ops[i].Ranges)
	}
	clear(ops)
	s.verify()
	s.reopen()
	s.restart()
	s.verify()
}

// scribble overwrites bytes with garbage.
func scribble(fields ...[]byte) {
	for i := range slices.Concat(fields...) {
		for _, field := range fields {
			if i < len(field) {
				field[i] ^= 0xa5
			}
		}
	}
}

// deferred submits batches that need not be durable until Sync.
func (k *kit) deferred() {
	s := k.open()
	ctx := context.Background()
	s.mustSubmit(storage.Deferred, create(logA))
	for seq := range uint64(50) {
		s.mustSubmit(storage.Deferred, add(logA, seq+1))
	}
	waiting := s.pending
	if err := s.store.Sync(ctx); err != nil {
		k.Fatalf("sync: %v", err)
	}
	for _, sub := range waiting {
		select {
		case <-sub.done:
		default:
			k.Fatalf("batch %d was not done when Sync returned", sub.batch.Number)
		}
	}
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.verify()
	s.mustSubmit(storage.Deferred, put("k", "v", 1))
	s.must(add(logA, 51))
	if err := s.store.Sync(ctx); err != nil {
		k.Fatalf("sync with nothing to do: %v", err)
	}
	s.mustSubmit(storage.Deferred, put("k", "w", 2))
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.restart() // Close makes the last one durable
	s.verify()
}

// lent sets Batch.Lend. Whether or not the store uses it, every batch must be done without a later batch to trigger the
// commit.
func (k *kit) lent() {
	s := k.open()
	s.must(create(logA))
	submit := func() *submission {
		var commit func()
		s.mu.Lock()
		sub, err := s.submitBatch(&storage.Batch{
			Epoch: s.opening.Epoch, Number: s.number + 1, Lend: func(f func()) { commit = f },
			Ops: []storage.Op{add(logA, s.number)}, // the first batch made the log
		})
		s.mu.Unlock()
		if err != nil {
			k.Fatalf("submit: %v", err)
		}
		if commit != nil {
			commit()
		}
		return sub
	}
	for range 20 {
		select {
		case <-submit().done:
		case <-time.After(waitTimeout):
			k.Fatal("a batch with Lend was never done")
		}
	}
	var lending sync.WaitGroup
	for range 4 {
		lending.Go(func() {
			for range 50 {
				submit()
			}
		})
	}
	lending.Wait()
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.verify()
}
