package store

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// distantDriver is a memory store that asks for read-ahead, and counts its reads.
type distantDriver struct {
	memory.Driver
	storage.Store
	reads, records atomic.Int64
	longRanges     atomic.Int64
	delay          time.Duration // between a read and its result
}

func (d *distantDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (_ storage.Store, opening storage.Opening, err error) {
	d.Store, opening, err = d.Driver.Open(ctx, settings, h)
	opening.ReadAhead = true
	return d, opening, err
}

func (d *distantDriver) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	err := d.Store.Read(ctx, q, f)
	d.reads.Add(1)
	if q.To == 0 || q.To-q.From >= aheadPageRecords {
		d.longRanges.Add(1)
	}
	d.records.Add(int64(len(f.Records)))
	time.Sleep(d.delay)
	return err
}

// aheadSite is a session on such a store, with one log.
type aheadSite struct {
	t       rapid.TB
	driver  *distantDriver
	memory  *budget.Server
	store   *Store
	session *Session
	batch   storage.Batch
}

var aheadLog = storage.LogID{15: 1}

func openAheadSite(t *testing.T, tb rapid.TB, delay time.Duration) *aheadSite {
	if !readsAhead {
		t.Skip("the fast path is disabled")
	}
	s := &aheadSite{t: tb, driver: &distantDriver{delay: delay}, memory: new(budget.Server)}
	cache := pagecache.New(pagecache.DefaultLimit)
	cache.SetServer(s.memory)
	settings, err := conformance.Settings(t, s.driver.Describe().Options, `{}`)
	s.check(err)
	s.store, err = Open(pagecache.With(t.Context(), cache),
		Options{Name: "distant", Driver: s.driver, Settings: settings, Host: new(conformance.Host)})
	s.check(err)
	session, opening := s.store.Session()
	s.session, s.batch.Epoch = session, opening.Epoch
	s.do(storage.Op{Kind: storage.Create})
	return s
}

func (s *aheadSite) check(err error) {
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *aheadSite) close() {
	_, err := s.store.Close(context.Background())
	s.check(err)
	if left := s.memory.Lookahead(); left != 0 {
		s.t.Errorf("%d bytes of the budget are still in use", left)
	}
}

func (s *aheadSite) do(op storage.Op) {
	op.Log = aheadLog
	s.batch.Number++
	s.batch.Ops = []storage.Op{op}
	done := make(chan error, 1)
	s.check(s.session.Submit(&s.batch, func(err error) { done <- err }))
	s.check(<-done)
}

// append gives each record a payload that no other has had.
func (s *aheadSite) append(count uint64) {
	logs, err := s.session.Logs(context.Background(), aheadLog, 1)
	s.check(err)
	op := storage.Op{Kind: storage.Append}
	for i := range count {
		payload := fmt.Append(nil, s.batch.Number, i)
		op.Records = append(op.Records, storage.Record{Seq: logs[0].Last + 1 + i, Payload: payload})
	}
	s.do(op)
}

func (s *aheadSite) remove(first, last uint64) {
	s.do(storage.Op{Kind: storage.Remove, Ranges: []storage.Range{{First: first, Last: last}}})
}

// read compares a page with what the driver has now, and returns where its reader goes on.
func (s *aheadSite) read(q storage.Query) uint64 {
	q.Log, q.Fields = aheadLog, storage.AllFields
	var got, want storage.Frame
	s.check(s.session.Read(context.Background(), &q, &got))
	tooLong := q.MaxRecords > 0 && len(got.Records) > q.MaxRecords
	covered, next := q, q.To+1
	covered.MaxRecords = 1 << 20
	if got.More {
		covered.To, next = got.Next-1, got.Next
	}
	s.check(s.driver.Store.Read(context.Background(), &covered, &want))
	same := slices.EqualFunc(got.Records, want.Records, func(a, b storage.Record) bool {
		return a.Seq == b.Seq && string(a.Payload) == string(b.Payload)
	})
	if !same || tooLong || got.More && len(got.Records) == 0 {
		s.t.Fatalf("%+v gives %+v, and the driver has %+v", q, got, want.Records)
	}
	return next
}

// consume reads exact ranges, as a consumer does.
func (s *aheadSite) consume(from, last, size uint64, after func(read storage.Range)) {
	for from <= last {
		next := s.read(storage.Query{From: from, To: min(from+size-1, last)})
		after(storage.Range{First: from, Last: next - 1})
		from = next
	}
}

// The delay leaves fetches that have read their records in flight while the log changes.
func TestReadingAheadGivesWhatTheDriverHasNow(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(rt *rapid.T) {
		steps := rapid.SliceOfN(rapid.SliceOfN(rapid.Uint64Range(0, 999), 3, 3), 100, 300).Draw(rt, "steps")
		synctest.Test(t, func(t *testing.T) {
			s := openAheadSite(t, t, time.Millisecond)
			defer s.close()
			s.append(1000)
			readers := [3]uint64{1, 1, 200}
			for _, step := range steps {
				s.step(&readers[step[1]%3], step[0]%40, step[2])
			}
		})
	})
}

// step reads at a reader's place, or changes the log near it.
func (s *aheadSite) step(reader *uint64, kind, n uint64) {
	near := max(*reader+n%60, 21) - 20
	switch kind {
	case 0, 1, 2:
		s.remove(near, near+n%4)
	case 3:
		s.do(storage.Op{Kind: storage.TruncateBefore, Seq: min(near, n)})
	case 4:
		s.do(storage.Op{Kind: storage.TruncateAfter, Seq: near})
		s.append(n%200 + 1)
	case 5:
		s.append(n%50 + 1)
	case 6:
		s.do(storage.Op{Kind: storage.Drop})
		s.do(storage.Op{Kind: storage.Create})
		s.append(1000)
	case 7:
		*reader = near
	case 8, 9, 10, 11, 12:
		*reader = s.read(storage.Query{From: *reader, MaxRecords: int(n%9) + 1})
	default:
		*reader = s.read(storage.Query{From: *reader, To: *reader + n%9})
	}
}

func TestAConsumerNeedsFewReadsAlsoWhenItRemovesWhatItHasRead(t *testing.T) {
	t.Parallel()
	const records = 20_000
	s := openAheadSite(t, t, 0)
	defer s.close()
	s.append(records)
	s.consume(1, records, 100, func(read storage.Range) { s.remove(read.First, read.Last) })
	if reads, fetched := s.driver.reads.Load(), s.driver.records.Load(); reads > 20 || fetched > records*11/10 {
		t.Errorf("%d reads have fetched %d records", reads, fetched)
	}
	if n := s.driver.longRanges.Load(); n > 0 {
		t.Errorf("%d queries ask for more than a page", n)
	}
}

func TestPagesOfAReaderThatStopsAreFewAndExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openAheadSite(t, t, 0)
		defer s.close()
		s.append(10_000)
		s.consume(1, 500, 10, func(storage.Range) {})
		synctest.Wait()
		if fetched := s.driver.records.Load(); fetched > 4*500 || s.memory.Lookahead() == 0 {
			t.Errorf("%d records were fetched, into %d bytes", fetched, s.memory.Lookahead())
		}
		time.Sleep(3 * aheadExpiry)
		if left := s.memory.Lookahead(); left != 0 {
			t.Errorf("%d bytes are still in use", left)
		}
	})
}

func TestReadersBeyondTheBudgetReadFromTheDriver(t *testing.T) {
	t.Parallel()
	const serverMemory = 256 << 20
	s := openAheadSite(t, t, 0)
	defer s.close()
	s.memory.SetLimit(serverMemory)
	s.append(10_000)
	for reader := range uint64(50) {
		s.consume(1+reader*200, 50+reader*200, 10, func(storage.Range) {
			if used := s.memory.Lookahead(); used > serverMemory/32 {
				t.Fatalf("%d bytes are in use", used)
			}
		})
	}
}
