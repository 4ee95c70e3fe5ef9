package storagetest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// submits is a store with another Submit.
type submits struct {
	storage.Store
	submit func(s storage.Store, b *storage.Batch, done func(error)) error
}

func (s *submits) Submit(b *storage.Batch, done func(error)) error { return s.submit(s.Store, b, done) }

// rewrites is a store that changes the operations that it is given.
func rewrites(change func(op *storage.Op)) func(storage.Store) storage.Store {
	return func(s storage.Store) storage.Store {
		return &submits{s, func(s storage.Store, b *storage.Batch, done func(error)) error {
			c := *b
			c.Ops = slices.Clone(b.Ops)
			for i := range c.Ops {
				c.Ops[i].Records = slices.Clone(c.Ops[i].Records)
				change(&c.Ops[i])
			}
			return s.Submit(&c, done)
		}}
	}
}

// rewritesRecords is rewrites for every record appended.
func rewritesRecords(change func(r *storage.Record)) func(storage.Store) storage.Store {
	return rewrites(func(op *storage.Op) {
		if op.Kind == storage.Append {
			for i := range op.Records {
				change(&op.Records[i])
			}
		}
	})
}

// reader is a store with another Read.
type reader struct {
	storage.Store
	read func(s storage.Store, q storage.Query, f *storage.Frame) error
}

func (s *reader) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	return s.read(s.Store, *q, f)
}

// reads is a store that is asked for another page.
func reads(change func(q *storage.Query)) func(storage.Store) storage.Store {
	return func(s storage.Store) storage.Store {
		return &reader{s, func(s storage.Store, q storage.Query, f *storage.Frame) error {
			change(&q)
			return s.Read(context.Background(), &q, f)
		}}
	}
}

// pages is a store that changes the pages.
func pages(change func(q *storage.Query, f *storage.Frame)) func(storage.Store) storage.Store {
	return func(s storage.Store) storage.Store {
		return &reader{s, func(s storage.Store, q storage.Query, f *storage.Frame) error {
			err := s.Read(context.Background(), &q, f)
			if err == nil {
				change(&q, f)
			}
			return err
		}}
	}
}

// lister is a store with other lists.
type lister struct {
	storage.Store
	documents func(list []storage.Document, to []byte) []storage.Document
	logs      func(list []storage.LogInfo) []storage.LogInfo
	check     func(slice *storage.CheckSlice)
}

func (s *lister) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	list, err := s.Store.Documents(ctx, from, to, n)
	if s.documents != nil {
		list = s.documents(list, to)
	}
	return list, err
}

func (s *lister) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	list, err := s.Store.Logs(ctx, from, n)
	if s.logs != nil {
		list = s.logs(list)
	}
	return list, err
}

func (s *lister) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	slice, err := s.Store.Check(ctx, cursor, budget)
	if s.check != nil {
		s.check(&slice)
	}
	return slice, err
}

// dones is a store that calls done in another way.
func dones(call func(b *storage.Batch, done func(error), err error)) func(storage.Store) storage.Store {
	return func(s storage.Store) storage.Store {
		return &submits{s, func(s storage.Store, b *storage.Batch, done func(error)) error {
			return s.Submit(b, func(err error) { call(b, done, err) })
		}}
	}
}

// late calls every second done after the next one, if there is a next one soon.
func late() func(storage.Store) storage.Store {
	var mu sync.Mutex
	var held func()
	release := func() {
		mu.Lock()
		call := held
		held = nil
		mu.Unlock()
		if call != nil {
			call()
		}
	}
	return dones(func(b *storage.Batch, done func(error), err error) {
		if b.Number%2 == 0 {
			done(err)
			release()
			return
		}
		mu.Lock()
		held = func() { done(err) }
		mu.Unlock()
		time.AfterFunc(time.Millisecond, release)
	})
}

// onLogs runs a change of logs after each batch.
func onLogs(change func(before, after *Log)) func(*shelf, *storage.Batch) error {
	return func(s *shelf, b *storage.Batch) error {
		before := s.model.Clone()
		err := s.model.Apply(b, storage.Limits{})
		for id, log := range s.model.Logs {
			if old := before.Logs[id]; old != nil {
				change(old, log)
			}
		}
		return err
	}
}

// piecemeal applies one operation after the other, and lets readers in between.
func piecemeal(s *shelf, b *storage.Batch) error {
	trial := s.model.Clone()
	if err := trial.Apply(b, storage.Limits{}); err != nil {
		return err
	}
	for i := range b.Ops {
		if err := s.model.operate(&b.Ops[i]); err != nil {
			return err
		}
		s.mu.Unlock()
		if i == 0 && len(b.Ops) > 1 {
			time.Sleep(time.Millisecond) // yielding is not enough for a reader whose thread waits for a processor
		}
		s.mu.Lock()
	}
	return nil
}

func lastOfRecords(log *Log) uint64 {
	if n := len(log.Records); n > 0 {
		return log.Records[n-1].Seq
	}
	return 0
}

var larger = storage.Limits{Batch: 1<<21 + 1, Ops: 201, Record: 1<<20 + 101, Subject: 501, Header: 1<<17 + 1, Label: 101, Key: 401, Document: 10_001}

// mistakes are those of storage drivers.
func mistakes() []mistake {
	return []mistake{
		{name: "done comes out of order", store: late()},
		{name: "done is called twice", store: dones(func(_ *storage.Batch, done func(error), err error) { done(err); done(err) })},
		{name: "done comes before the batch can be seen", store: func(s storage.Store) storage.Store {
			return &submits{s, func(s storage.Store, b *storage.Batch, done func(error)) error {
				err := s.Submit(b, func(error) {})
				if err == nil {
					done(nil)
				}
				return err
			}}
		}},
		{name: "a refused batch is done", store: dones(func(_ *storage.Batch, done func(error), _ error) { done(nil) })},
		{name: "the last operation of a batch is lost", store: func(s storage.Store) storage.Store {
			return &submits{s, func(s storage.Store, b *storage.Batch, done func(error)) error {
				c := *b
				c.Ops = b.Ops[:max(len(b.Ops)-1, min(len(b.Ops), 1))]
				return s.Submit(&c, done)
			}}
		}},
		{name: "a refused batch is there in part", applies: func(s *shelf, b *storage.Batch) error {
			before := s.model.Clone()
			if err := before.Apply(b, storage.Limits{}); err == nil {
				s.model = before
				return nil
			}
			for i := range b.Ops {
				if err := s.model.operate(&b.Ops[i]); err != nil {
					return b.Refuse(i, err)
				}
			}
			return nil
		}},
		{name: "readers see part of a batch", applies: piecemeal},
		{name: "any number is taken", store: func(s storage.Store) storage.Store {
			numbers := make(map[uint64]uint64)
			return &submits{s, func(s storage.Store, b *storage.Batch, done func(error)) error {
				c := *b
				c.Number = numbers[b.Epoch] + 1
				err := s.Submit(&c, done)
				if err == nil {
					numbers[b.Epoch]++
				}
				return err
			}}
		}},
		{name: "the last of an empty log is forgotten", opens: func(s *shelf, _ *storage.Opening) {
			for _, log := range s.model.Logs {
				if len(log.Records) == 0 {
					log.Last = 0
				}
			}
		}},
		{name: "the last is that of the records", applies: onLogs(func(_, log *Log) { log.Last = lastOfRecords(log) })},
		{name: "truncate after keeps the last", applies: onLogs(func(before, log *Log) { log.Last = max(log.Last, before.Last) })},
		{name: "the number of the last batch is one too low", opens: func(_ *shelf, o *storage.Opening) { o.Previous.Number -= min(o.Previous.Number, 1) }},
		{name: "opening counts the logs twice", opens: func(_ *shelf, o *storage.Opening) { o.Previous.Logs *= 2 }},
		{name: "the epoch stays", opens: func(_ *shelf, o *storage.Opening) { o.Epoch = 1 }},
		{name: "nobody is fenced", unfit: true},
		{name: "reopening takes the store back", takesBack: true},
		{name: "documents are lost when the store is closed", closes: func(s *shelf) { clear(s.model.Documents) }},
		{name: "what was removed comes back", opens: func(s *shelf, _ *storage.Opening) {
			for id, log := range s.model.Logs {
				if n := len(log.Records); n > 1 && log.Records[n-1].Seq == log.Records[n-2].Seq+2 {
					log.Records = slices.Insert(log.Records, n-1, record(id, 0, log.Records[n-1].Seq-1))
				}
			}
		}},
		{name: "conditions are ignored", store: rewrites(func(op *storage.Op) { op.Conditional = false })},
		{name: "labels are lost", store: rewrites(func(op *storage.Op) { op.Label = "" })},
		{name: "only the first range is removed", store: rewrites(func(op *storage.Op) { op.Ranges = op.Ranges[:min(1, len(op.Ranges))] })},
		{name: "removals end a record early", store: rewrites(func(op *storage.Op) {
			op.Ranges = slices.Clone(op.Ranges)
			for i := range op.Ranges {
				if r := &op.Ranges[i]; r.Last > r.First {
					r.Last--
				}
			}
		})},
		{name: "truncate before takes one more", store: rewrites(func(op *storage.Op) {
			if op.Kind == storage.TruncateBefore && op.Seq > 0 && op.Seq < 1<<40 {
				op.Seq++
			}
		})},
		{name: "sums are made right", store: rewritesRecords(func(r *storage.Record) { r.Sum = storage.RecordSum(r) })},
		{name: "times are in microseconds", store: rewritesRecords(func(r *storage.Record) { r.Time -= r.Time % 1000 })},
		{name: "texts end at a zero byte", store: rewritesRecords(func(r *storage.Record) { r.Payload, _, _ = bytes.Cut(r.Payload, []byte{0}) })},
		{name: "a record at the border of pages is left out", store: pages(func(q *storage.Query, f *storage.Frame) {
			if f.More && !q.Reverse && len(q.Seqs) == 0 {
				f.Next++
			}
		})},
		{name: "a record at the border of pages comes twice", store: pages(func(q *storage.Query, f *storage.Frame) {
			if f.More && !q.Reverse && len(q.Seqs) == 0 {
				f.Next--
			}
		})},
		{name: "a page does not tell of more", store: pages(func(_ *storage.Query, f *storage.Frame) { f.More = false })},
		{name: "pages are as long as the log", store: reads(func(q *storage.Query) { q.MaxRecords = 0 })},
		{name: "bytes of a page are not counted", store: reads(func(q *storage.Query) { q.MaxBytes = 0 })},
		{name: "the order is never reversed", store: reads(func(q *storage.Query) { q.Reverse = false })},
		{name: "the end of a range is ignored", store: reads(func(q *storage.Query) { q.To = 0 })},
		{name: "all fields are always there", store: reads(func(q *storage.Query) { q.Fields = storage.AllFields })},
		{name: "listed sequences come sorted", store: reads(func(q *storage.Query) { q.Seqs = slices.Sorted(slices.Values(q.Seqs)) })},
		{name: "frames point into the store", shares: true},
		{name: "a log that is not there is empty", store: func(s storage.Store) storage.Store {
			return &reader{s, func(s storage.Store, q storage.Query, f *storage.Frame) error {
				if err := s.Read(context.Background(), &q, f); !errors.Is(err, storage.ErrNoLog) {
					return err
				}
				return nil
			}}
		}},
		{name: "the end of a range of documents is in it", store: func(s storage.Store) storage.Store {
			return &lister{Store: s, documents: func(list []storage.Document, to []byte) []storage.Document {
				if to != nil && len(list) < 2 {
					list = append(list, storage.Document{Key: bytes.Clone(to)})
				}
				return list
			}}
		}},
		{name: "documents are in no order", store: func(s storage.Store) storage.Store {
			return &lister{Store: s, documents: func(list []storage.Document, _ []byte) []storage.Document { slices.Reverse(list); return list }}
		}},
		{name: "logs are in no order", store: func(s storage.Store) storage.Store {
			return &lister{Store: s, logs: func(list []storage.LogInfo) []storage.LogInfo { slices.Reverse(list); return list }}
		}},
		{name: "the first of a log is 1", store: func(s storage.Store) storage.Store {
			return &lister{Store: s, logs: func(list []storage.LogInfo) []storage.LogInfo {
				for i := range list {
					list[i].First = 1
				}
				return list
			}}
		}},
		{name: "a check does not end", store: func(s storage.Store) storage.Store {
			return &lister{Store: s, check: func(slice *storage.CheckSlice) { slice.Cursor = []byte("x") }}
		}},
		{name: "a check finds what is not there", store: func(s storage.Store) storage.Store {
			return &lister{Store: s, check: func(slice *storage.CheckSlice) { slice.Damage = make([]storage.Damage, 1) }}
		}},
		{name: "damaged records are left out", omits: true},
		{name: "one more than the limits is taken", takes: larger},
	}
}

// watcher stands in for the test that a check belongs to, and only notes whether it failed.
type watcher struct {
	testing.TB
	mu     sync.Mutex
	failed string
}

func (w *watcher) note(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == "" {
		w.failed = text
	}
}

func (w *watcher) Errorf(format string, args ...any) { w.note(fmt.Sprintf(format, args...)) }
func (w *watcher) Error(args ...any)                 { w.note(fmt.Sprint(args...)) }
func (w *watcher) Fail()                             { w.note("failed") }
func (w *watcher) FailNow()                          { w.note("failed"); runtime.Goexit() }
func (w *watcher) Fatalf(format string, args ...any) { w.Errorf(format, args...); runtime.Goexit() }
func (w *watcher) Fatal(args ...any)                 { w.Error(args...); runtime.Goexit() }
func (w *watcher) Skip(...any)                       { runtime.Goexit() }
func (w *watcher) Skipf(string, ...any)              { runtime.Goexit() }
func (w *watcher) SkipNow()                          { runtime.Goexit() }
func (w *watcher) Log(...any)                        {}
func (w *watcher) Logf(string, ...any)               {}
func (w *watcher) Failed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failed != ""
}

// failure runs a check and returns how it failed, "" if it did not.
func (c check) failure(t *testing.T, s Suite) string {
	w := &watcher{TB: t}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.run(&kit{w, s})
	}()
	<-ended
	return w.failed
}

// Every mistake is noticed, by some check of the kit.
func TestMistakesAreFound(t *testing.T) {
	testsize.ExtendedOnly(t)
	for _, planted := range mistakes() {
		t.Run(planted.name, func(t *testing.T) {
			d := newShelves()
			d.mistake = planted
			s := d.suite(d)
			s.Histories = 10
			for _, c := range checks() {
				if failure := c.failure(t, s); failure != "" {
					t.Logf("%s: %.300s", c.name, failure)
					return
				}
			}
			t.Error("the kit has nothing against it")
		})
	}
}

// Random histories alone find what is wrong with contents, whichever driver it is planted in. They are the same ones each time.
func TestHistoriesFindMistakes(t *testing.T) {
	for name, value := range map[string]string{"rapid.nofailfile": "true", "rapid.shrinktime": "0s", "rapid.seed": "2"} {
		before := flag.Lookup(name).Value.String()
		if err := flag.Set(name, value); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := flag.Set(name, before); err != nil {
				t.Error(err)
			}
		})
	}
	histories := check{"random histories", (*kit).histories}
	for _, name := range []string{
		"removals end a record early", "conditions are ignored", "labels are lost", "a record at the border of pages is left out",
		"the order is never reversed", "listed sequences come sorted", "documents are in no order", "the first of a log is 1",
		"the last operation of a batch is lost",
	} {
		t.Run(name, func(t *testing.T) {
			i := slices.IndexFunc(mistakes(), func(m mistake) bool { return m.name == name })
			s := Suite{Driver: wrapped{wrap: mistakes()[i].store}, Settings: func(testing.TB) string { return "{}" }, Histories: 2000} // until the first that fails; -short leaves a fifth
			if histories.failure(t, s) == "" {
				t.Error("the histories have nothing against it")
			}
		})
	}
}

// wrapped is the memory driver with something around its stores.
type wrapped struct {
	memory.Driver
	wrap func(storage.Store) storage.Store
}

func (d wrapped) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	store, opening, err := d.Driver.Open(ctx, settings, h)
	if err == nil {
		store = d.wrap(store)
	}
	return store, opening, err
}
