package storagetest

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
)

// epochChecks test opening, epochs, and fencing between two stores on the same data.
var epochChecks = []check{
	{"epochs/opening tells the last batch", (*kit).reportsPrevious},
	{"epochs/an earlier epoch is refused", (*kit).refusesEarlier},
	{"epochs/everything is there after opening", (*kit).keepsEverything},
	{"epochs/the last sequence stays", (*kit).keepsLastSequence},
	{"epochs/reads go on while it is reopened", (*kit).readsDuringReopen},
	{"epochs/a second opening", (*kit).secondOpening},
	{"epochs/reopening does not take the store back", (*kit).reopensAfterTakeover},
	{"epochs/taken over while it works", (*kit).takenOver},
}

func (s *session) persistent() bool {
	return s.driver.Describe().Capabilities&storage.Persistent != 0
}

func (s *session) exclusive() bool {
	return s.driver.Describe().Capabilities&storage.Exclusive != 0
}

// reportsPrevious opens a store several times, with and without batches in between. Opening.Previous must always name
// the last batch that was ever applied.
func (k *kit) reportsPrevious() {
	s := k.open()
	s.reopen()
	s.must(create(logA))
	s.must(add(logA, 1))
	s.reopen()
	s.reopen()
	s.restart()
	s.restart()
	s.must(put("k", "v", 1))
	s.refuses(storage.ErrRevision, ifRevision(9, put("k", "w", 2)))
	s.must(put("k", "w", 2))
	s.must(put("k", "x", 3))
	s.restart()
	s.verify()
}

func (k *kit) refusesEarlier() {
	s := k.open()
	s.must(create(logA))
	earlier := s.opening.Epoch
	s.reopen()
	for _, number := range []uint64{1, 2} {
		b := &storage.Batch{Epoch: earlier, Number: number, Ops: []storage.Op{add(logA, 1)}}
		if err := s.store.Submit(b, func(error) {}); !errors.Is(err, storage.ErrFenced) {
			k.Errorf("batch %d of an earlier epoch: %v, want: %v", number, err, storage.ErrFenced)
		}
	}
	s.must(add(logA, 1))
	s.verify()
}

// keepsEverything fills a store with every kind of data and reopens it repeatedly.
func (k *kit) keepsEverything() {
	s := k.open()
	s.fillWithGaps()
	s.must(create(logC), before(logC, 77))
	s.must(create(logD), add(logD, 1), drop(logD))
	s.must(storage.Op{Kind: storage.Create, Log: logD}) // without a label
	for n := range 40 {
		s.must(put(fmt.Sprintf("consumers/%d", n), fmt.Sprint(n), 1))
	}
	for n := range 40 {
		if n%3 == 0 {
			s.must(del(fmt.Sprintf("consumers/%d", n)))
		}
	}
	for range 3 {
		s.verify()
		s.restart()
		if !s.persistent() {
			s.verify()
			return
		}
		s.reopen()
		s.must(add(logC, s.model.Logs[logC].Last+1), add(logD, s.model.Logs[logD].Last+1))
	}
	s.verify()
}

func (k *kit) keepsLastSequence() {
	s := k.open()
	s.must(create(logA), create(logB), create(logC), create(logD))
	s.must(add(logA, upTo(1, 9)...), add(logB, 4), before(logC, 1<<40), add(logD, upTo(1, 9)...))
	s.must(remove(logA, everything), before(logB, 5), after(logD, 4), remove(logD, everything))
	for range 2 {
		s.reopen()
		s.verify()
		s.restart()
		s.verify()
		if !s.persistent() {
			return
		}
	}
	s.refuses(storage.ErrSequence, add(logA, 9))
	s.refuses(storage.ErrSequence, add(logB, 4))
	s.refuses(storage.ErrSequence, add(logC, 1<<40-1))
	s.refuses(storage.ErrSequence, add(logD, 4))
	s.must(add(logA, 10), add(logB, 5), add(logC, 1<<40), add(logD, 5))
	s.restart()
	s.verify()
}

func (k *kit) readsDuringReopen() {
	s := k.open()
	s.must(create(logA))
	s.must(add(logA, upTo(1, 30)...))
	s.must(put("k", "v", 1))
	if err := s.try(create(logA)); !errors.Is(err, storage.ErrLogExists) {
		k.Fatalf("%v, want: %v", err, storage.ErrLogExists)
	}
	wanted := s.model.Clone()
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for {
				if err := wanted.Compare(context.Background(), s.store); err != nil {
					k.Errorf("while it is reopened: %v", err)
					return
				}
				select {
				case <-stop:
					return
				default:
				}
			}
		})
	}
	for range 5 {
		s.reopen()
	}
	close(stop)
	readers.Wait()
}

// secondOpening opens the same store twice.
func (k *kit) secondOpening() {
	first := k.open()
	if !first.persistent() {
		k.skip("the store is not persistent")
	}
	first.must(create(logA), add(logA, 1))
	ctx := context.Background()
	store, opening, err := k.Driver.Open(ctx, first.settings, new(conformance.Host))
	if first.exclusive() {
		if !errors.Is(err, storage.ErrLocked) {
			if err == nil {
				_, _ = store.Close(ctx)
			}
			k.Fatalf("second opening: %v, want: %v", err, storage.ErrLocked)
		}
		first.must(add(logA, 2))
		first.verify()
		first.restart() // Close releases the lock
		first.verify()
		return
	}
	if err != nil {
		k.Fatalf("second opening: %v", err)
	}
	second := &session{
		t: k.TB, suite: &k.Suite, driver: k.Driver, settings: first.settings, store: store,
		opening: first.opening, model: first.model.Clone(),
		last: first.restarted(),
	}
	second.beginEpoch(opening)
	k.Cleanup(func() { _, _ = store.Close(ctx) })
	first.fenced()
	second.verify()
	second.must(add(logA, 2))
	first.fenced()
	second.must(put("k", "v", 1))
	second.verify()
}

// reopensAfterTakeover reopens a store before a failed batch has revealed the second Open, as a host does after a lost
// connection. It covers a second store that has written or not, and that is still open or not.
func (k *kit) reopensAfterTakeover() {
	if c := k.Driver.Describe().Capabilities; c&storage.Persistent == 0 || c&storage.Exclusive != 0 {
		k.skip("the store is exclusive or not persistent")
	}
	ctx := context.Background()
	for _, c := range []struct{ writes, closes bool }{{false, false}, {true, false}, {true, true}} {
		first := k.open()
		first.must(create(logA), add(logA, 1))
		second := k.openSettings(k.TB, first.settings)
		second.model = first.model.Clone()
		if c.writes {
			second.must(add(logA, 2))
		}
		if c.closes {
			if _, err := second.store.Close(ctx); err != nil {
				k.Fatalf("close: %v", err)
			}
			second.store = nil
		}
		if k.Layer { // a session's Reopen does not reach the driver before a batch has failed
			first.fenced()
		}
		for range 2 {
			if _, err := first.store.Reopen(ctx); !errors.Is(err, storage.ErrFenced) {
				k.Fatalf("Reopen of a store that was taken over (%+v): %v, want: %v", c, err, storage.ErrFenced)
			}
		}
		first.fenced()
		if !c.closes {
			second.must(add(logA, 3))
			second.verify()
		}
	}
}

// fenced checks that the store refuses batches with ErrFenced.
func (s *session) fenced() {
	s.t.Helper()
	sub, err := s.submit(storage.Durable, add(logA, s.model.Logs[logA].Last+1), put("fenced", "v", 1))
	if err == nil {
		err = s.wait(sub)
	}
	if !errors.Is(err, storage.ErrFenced) {
		s.t.Fatalf("batch of a store that was taken over: %v, want: %v", err, storage.ErrFenced)
	}
}

// takenOver opens a store a second time while batches are in flight to the first. Each batch must either be covered by
// Opening.Previous or never take effect.
func (k *kit) takenOver() {
	first := k.open()
	if !first.persistent() || first.exclusive() {
		k.skip("the store is exclusive or not persistent")
	}
	first.must(create(logA))
	submitting := make(chan int)
	go func() {
		taken := 0
		for ; taken < 2000; taken++ {
			if _, err := first.submit(storage.Durable, add(logA, uint64(taken+1))); errors.Is(err, storage.ErrBusy) {
				taken--
				continue
			} else if err != nil {
				break
			}
			if taken == 20 {
				submitting <- taken
			}
		}
		submitting <- taken
	}()
	<-submitting
	ctx := context.Background()
	store, opening, err := k.Driver.Open(ctx, first.settings, new(conformance.Host))
	if err != nil {
		k.Fatalf("second opening: %v", err)
	}
	k.Cleanup(func() { _, _ = store.Close(ctx) })
	<-submitting
	applied := opening.Previous.Number
	if k.Layer { // each batch but the first has added a record
		records, err := Records(ctx, store, storage.Query{Log: logA})
		if err != nil {
			k.Fatal(err)
		}
		applied = uint64(len(records)) + 1
	}
	for _, sub := range first.pending {
		err := first.wait(sub)
		if number := sub.batch.Number; err == nil && number > applied {
			k.Errorf("batch %d was done, but is not among the %d that were applied", number, applied)
		}
		if sub.batch.Number <= applied {
			if err := first.apply(sub.batch); err != nil {
				k.Fatal(err)
			}
		}
	}
	if err := first.model.Compare(ctx, store); err != nil {
		k.Error(err)
	}
}
