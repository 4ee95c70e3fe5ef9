package storagetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// concurrencyChecks test concurrent use. They find more with the race detector.
var concurrencyChecks = []check{
	{"crowd/many submit", (*kit).concurrentSubmits},
	{"crowd/readers see whole batches", (*kit).wholeBatches},
	{"crowd/readers beside removals", (*kit).readsDuringRemovals},
	{"crowd/readers beside truncations", (*kit).readsDuringTruncations},
	{"crowd/everything at once", (*kit).everythingAtOnce},
}

// runConcurrently runs the writers to completion, and repeats the readers until then. A reader runs again each time a
// batch is done, so that it sees every state without starving the writers of CPU.
func (s *session) runConcurrently(writers, readers []func() error) {
	s.t.Helper()
	var writing, reading sync.WaitGroup
	over := make(chan struct{})
	for _, write := range writers {
		writing.Go(func() {
			if err := write(); err != nil {
				s.t.Errorf("%v", err)
			}
		})
	}
	for _, read := range readers {
		reading.Go(func() {
			for {
				done := s.callbacks.next()
				if err := read(); err != nil {
					s.t.Errorf("%v", err)
					return
				}
				select {
				case <-over:
					return
				case <-done:
				}
			}
		})
	}
	writing.Wait()
	close(over)
	reading.Wait()
	if s.t.Failed() {
		s.t.FailNow()
	}
	if err := s.waitAll(); err != nil {
		s.t.Fatalf("%v", err)
	}
	s.verify()
}

// submitAndWait submits a batch, retries while the store is busy, and waits until the batch is done.
func (s *session) submitAndWait(ops ...storage.Op) error {
	for {
		done := s.callbacks.next()
		sub, err := s.submit(storage.Durable, ops...)
		if errors.Is(err, storage.ErrBusy) {
			select {
			case <-done:
			case <-time.After(time.Millisecond): // the store may free its budget only after the last callback
			}
			continue
		}
		if err != nil {
			return err
		}
		<-sub.done
		return sub.err
	}
}

// rounds is the number of iterations of each concurrent writer.
var rounds = func() int {
	if raceDetector { // it reports a race in any interleaving
		return 20
	}
	return 60
}()

// concurrentSubmits has goroutines write to their own logs, to one shared log, and to documents.
func (k *kit) concurrentSubmits() {
	s := k.open()
	const many = 8
	shared := logD
	s.must(create(shared))
	var writers []func() error
	for n := range many {
		own := storage.LogID{5: byte(n + 1)}
		s.must(create(own))
		writers = append(writers, func() error {
			for i := range uint64(rounds) {
				sub, err := s.submitFunc(storage.Durability(i%2), func(number uint64) []storage.Op {
					return []storage.Op{add(own, 2*i+1, 2*i+2), add(shared, number), put(fmt.Sprint(n), "v", i+1)}
				})
				if errors.Is(err, storage.ErrBusy) {
					continue
				}
				if err != nil {
					return err
				}
				if i%8 == 7 {
					<-sub.done
				}
			}
			return nil
		})
	}
	s.runConcurrently(writers, nil)
	s.restart()
	s.verify()
}

// wholeBatches writes the same sequence to two logs and a document in each batch. A reader that sees it in one of them
// must see it in the others.
func (k *kit) wholeBatches() {
	s := k.open()
	s.must(create(logA), create(logB), add(logA, 1), add(logB, 1), put("k", "1", 1))
	ctx := context.Background()
	var acknowledged atomic.Uint64
	acknowledged.Store(1)
	write := func() error {
		for seq := uint64(2); seq < uint64(5*rounds); seq++ {
			if err := s.submitAndWait(add(logB, seq), put("k", fmt.Sprint(seq), seq), add(logA, seq)); err != nil {
				return err
			}
			acknowledged.Store(seq)
		}
		return nil
	}
	lastOf := func(log storage.LogID) (uint64, error) {
		var frame storage.Frame
		err := s.store.Read(ctx, &storage.Query{Log: log, Reverse: true, MaxRecords: 1}, &frame)
		if err != nil || len(frame.Records) == 0 {
			return 0, fmt.Errorf("last of log %v: %d records, %w", log, len(frame.Records), err)
		}
		return frame.Records[0].Seq, nil
	}
	look := func(order ...storage.LogID) func() error {
		return func() error {
			least := acknowledged.Load()
			for _, log := range order {
				last, err := lastOf(log)
				if err != nil {
					return err
				}
				if last < least {
					return fmt.Errorf("log %v ends at %d, after %d was seen or acknowledged", log, last, least)
				}
				least = last
				infos, err := s.store.Logs(ctx, log, 1)
				if err != nil || len(infos) != 1 || infos[0].Last < least || infos[0].Count != infos[0].Last {
					return fmt.Errorf("log %v after %d was seen: %+v, %w", log, least, infos, err)
				}
				documents, err := s.store.Documents(ctx, []byte("k"), nil, 1)
				if err != nil || len(documents) != 1 || documents[0].Revision < least || !documents[0].Intact() {
					return fmt.Errorf("document after %d was seen: %+v, %w", least, documents, err)
				}
			}
			return nil
		}
	}
	s.runConcurrently([]func() error{write}, []func() error{look(logA, logB, logA), look(logB, logA, logB)})
}

// scan reads a log and checks that the records are intact and in order, and that each sequence up to last for which
// must returns true is present.
func (s *session) scan(log storage.LogID, reverse bool, must func(seq uint64) bool, last func() uint64) error {
	to := last()
	q := storage.Query{Log: log, Fields: storage.AllFields, MaxRecords: 1 + int(to%20), Reverse: reverse}
	records, err := Records(context.Background(), s.store, q)
	if err != nil {
		return err
	}
	seen := make(map[uint64]bool, len(records))
	for i := range records {
		r := &records[i]
		if !r.Intact() || !bytes.Contains(r.Header, []byte("Version")) {
			return fmt.Errorf("record %d is not intact: %.80q", r.Seq, r.Payload)
		}
		seen[r.Seq] = true
	}
	for seq := uint64(1); seq <= to; seq++ {
		if must(seq) && !seen[seq] {
			return fmt.Errorf("%s: record %d is missing, although %d is acknowledged", describeQuery(&q), seq, to)
		}
	}
	return nil
}

// readsDuringRemovals removes even sequences during reads. All odd ones must stay present.
func (k *kit) readsDuringRemovals() {
	s := k.open()
	s.must(create(logA))
	var appended atomic.Uint64
	grown := make(chan uint64, rounds)
	grow := func() error {
		defer close(grown)
		for n := range uint64(rounds) {
			if err := s.submitAndWait(add(logA, upTo(10*n+1, 10*n+10)...)); err != nil {
				return err
			}
			appended.Store(10*n + 10)
			grown <- 10 * n
		}
		return nil
	}
	thin := func() error {
		for first := range grown {
			if err := s.submitAndWait(remove(logA, one(first+2), one(first+4), one(first+6))); err != nil {
				return err
			}
			if err := s.submitAndWait(remove(logA, one(first+8), one(first+10))); err != nil {
				return err
			}
		}
		return nil
	}
	odd := func(seq uint64) bool { return seq%2 == 1 }
	s.runConcurrently([]func() error{grow, thin}, []func() error{
		func() error { return s.scan(logA, false, odd, appended.Load) },
		func() error { return s.scan(logA, true, odd, appended.Load) },
	})
	s.restart()
	s.verify()
}

// readsDuringTruncations truncates a log at both ends during reads.
func (k *kit) readsDuringTruncations() {
	s := k.open()
	s.must(create(logA))
	cut := func() error {
		last := uint64(0)
		for n := range rounds {
			if err := s.submitAndWait(addVersion(logA, n, upTo(last+1, last+20)...)); err != nil {
				return err
			}
			last += 8
			if err := s.submitAndWait(after(logA, last)); err != nil {
				return err
			}
			if err := s.submitAndWait(before(logA, last-4)); err != nil {
				return err
			}
		}
		return nil
	}
	none := func(uint64) bool { return false }
	zero := func() uint64 { return 0 }
	s.runConcurrently([]func() error{cut}, []func() error{
		func() error { return s.scan(logA, false, none, zero) },
		func() error { return s.scan(logA, true, none, zero) },
	})
	s.restart()
	s.verify()
}

// everythingAtOnce runs listings, checks, syncs and drops concurrently with writers and readers.
func (k *kit) everythingAtOnce() {
	s := k.open()
	ctx := context.Background()
	s.must(create(logA), create(logB))
	var appended atomic.Uint64
	grow := func() error {
		for n := range uint64(rounds) {
			err := s.submitAndWait(add(logA, upTo(10*n+1, 10*n+10)...), put(fmt.Sprintf("k%d", n%5), "v", n+1))
			if err != nil {
				return err
			}
			appended.Store(10*n + 10)
		}
		return nil
	}
	createAndDrop := func() error {
		for n := range uint64(rounds) {
			if err := s.submitAndWait(create(logC), add(logC, upTo(1, n%9+1)...)); err != nil {
				return err
			}
			if err := s.submitAndWait(drop(logC), del(fmt.Sprintf("k%d", n%5))); err != nil {
				return err
			}
		}
		return nil
	}
	all := func(uint64) bool { return true }
	s.runConcurrently([]func() error{grow, createAndDrop}, []func() error{
		func() error { return s.scan(logA, false, all, appended.Load) },
		func() error {
			err := s.scan(logC, false, func(uint64) bool { return false }, appended.Load)
			if !errors.Is(err, storage.ErrNoLog) {
				return err
			}
			return nil
		},
		func() error { _, err := Logs(ctx, s.store); return err },
		func() error { _, err := Documents(ctx, s.store, nil, nil); return err },
		func() error { return s.store.Sync(ctx) },
		s.checkOnce(2000),
	})
	s.restart()
	s.verify()
}

// checkOnce returns a function that checks the store's next slice on each call.
func (s *session) checkOnce(budget int64) func() error {
	var cursor []byte
	return func() error {
		slice, err := s.store.Check(context.Background(), cursor, budget)
		if err == nil && len(slice.Damage) > 0 {
			err = fmt.Errorf("concurrent check found %+v", slice.Damage)
		}
		cursor = slice.Cursor
		return err
	}
}
