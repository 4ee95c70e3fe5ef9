package file

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// benchDir is a directory on a real disk: that of the package, as the temporary one may be in memory.
func benchDir(b *testing.B) string {
	b.Helper()
	dir, err := os.MkdirTemp(".", "bench-")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// bench is a store under load. Numbers are given in the order of Submit, so that is done under a lock.
type bench struct {
	storage.Store
	opening storage.Opening
	mu      sync.Mutex
	number  uint64
}

func openBench(b *testing.B, dir, more string) *bench {
	b.Helper()
	read, err := conformance.Settings(b, table, fmt.Sprintf(`{"dir": %q%s}`, dir, more))
	if err != nil {
		b.Fatal(err)
	}
	store, opening, err := Driver{}.Open(context.Background(), read, new(conformance.Host))
	if err != nil {
		b.Fatal(err)
	}
	return &bench{Store: store, opening: opening}
}

func (s *bench) close(b *testing.B) {
	b.Helper()
	if _, err := s.Close(context.Background()); err != nil {
		b.Fatal(err)
	}
}

// submit submits a batch, again and again while the store is busy.
func (s *bench) submit(batch *storage.Batch, done func(error)) error {
	for {
		s.mu.Lock()
		batch.Epoch, batch.Number = s.opening.Epoch, s.number+1
		err := s.Submit(batch, done)
		if err == nil {
			s.number++
		}
		s.mu.Unlock()
		if err != storage.ErrBusy {
			return err
		}
		time.Sleep(100 * time.Microsecond)
	}
}

// warm writes all files of the journal once and leaves segments to be used again, as it is in a store that has been running
// for a while.
func (s *bench) warm(b *testing.B) {
	b.Helper()
	const size = 900 // larger records do not go through the journal
	p := newPublisher(s, math.MaxInt, 64, 16, size)
	p.create(b)
	p.publish(warmJournal * 4 / (16 * size))
	p.note(s.submit(&storage.Batch{Ops: []storage.Op{{Kind: storage.Drop, Log: p.log}}}, p.note))
	p.note(s.Sync(context.Background()))
	opening, err := s.Reopen(context.Background()) // a checkpoint; closing would remove the files
	if err = errors.Join(p.err, err); err != nil {
		b.Fatal(err)
	}
	s.opening, s.number = opening, 0
}

const warmJournal = 64 << 20

// openWarm opens a store that has been running for a while.
func openWarm(b *testing.B) *bench {
	b.Helper()
	dir, sizes := benchDir(b), fmt.Sprintf(`, "journal_size": %d`, warmJournal)
	s := openBench(b, dir, sizes)
	s.warm(b)
	return s
}

// publisher appends batches to its logs in turn. With keep, its only log has no more records than that.
type publisher struct {
	store     *bench
	log       storage.LogID
	logs      int
	last      uint64
	keep      uint64
	free      chan *storage.Batch
	callbacks map[*storage.Batch]func(error)
	back      []*storage.Batch
	mu        sync.Mutex
	err       error
}

func newPublisher(s *bench, log, outstanding, records, payload int) *publisher {
	p := &publisher{store: s, logs: 1, free: make(chan *storage.Batch, outstanding), callbacks: make(map[*storage.Batch]func(error))}
	binary.BigEndian.PutUint64(p.log[:], uint64(log))
	for range outstanding {
		list := make([]storage.Record, records)
		for i := range list {
			list[i] = storage.Record{Subject: []byte("orders.new.customer1"), Payload: make([]byte, payload)}
		}
		batch := &storage.Batch{Ops: []storage.Op{{Kind: storage.Append, Log: p.log, Records: list}, {Kind: storage.TruncateBefore, Log: p.log}}}
		p.callbacks[batch] = func(err error) {
			p.note(err)
			p.free <- batch
		}
		p.free <- batch
	}
	return p
}

func (p *publisher) create(b *testing.B) {
	b.Helper()
	done := make(chan error, 1)
	var ops []storage.Op
	for i := range p.logs {
		ops = append(ops, storage.Op{Kind: storage.Create, Log: p.nth(i)})
	}
	if err := p.store.submit(&storage.Batch{Ops: ops}, func(err error) { done <- err }); err != nil {
		b.Fatal(err)
	}
	if err := <-done; err != nil {
		b.Fatal(err)
	}
}

// publish appends n batches, as many at a time as there are.
func (p *publisher) publish(n int) {
	for range n {
		batch := <-p.free
		p.fill(batch)
		if err := p.store.submit(batch, p.callbacks[batch]); err != nil {
			p.note(err)
			p.free <- batch
			return
		}
	}
	for range cap(p.free) {
		p.back = append(p.back, <-p.free)
	}
	for _, batch := range p.back {
		p.free <- batch
	}
	p.back = p.back[:0]
}

// nth is one of its logs.
func (p *publisher) nth(i int) storage.LogID {
	log := p.log
	log[14], log[15] = byte(i>>8), byte(i)
	return log
}

func (p *publisher) note(err error) {
	if err != nil {
		p.mu.Lock()
		p.err = err
		p.mu.Unlock()
	}
}

func (p *publisher) fill(batch *storage.Batch) {
	records := batch.Ops[0].Records
	for i := range records {
		p.last++
		records[i].Seq, records[i].Time = p.last, int64(p.last)
		records[i].Sum = storage.RecordSum(&records[i])
	}
	batch.Ops = batch.Ops[:1]
	batch.Ops[0].Log = p.nth(int(p.last/uint64(len(records))) % p.logs)
	if p.keep > 0 && p.last > p.keep {
		batch.Ops = batch.Ops[:2]
		batch.Ops[1] = storage.Op{Kind: storage.TruncateBefore, Log: p.log, Seq: p.last - p.keep}
	}
}

// BenchmarkDisk is F: what the disk does when 4 KiB of a file that was written before are overwritten and synced.
func BenchmarkDisk(b *testing.B) {
	d, err := disk.At(benchDir(b))
	if err != nil {
		b.Fatal(err)
	}
	f, err := d.Open("f", disk.Create)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	const size = 16 << 20
	if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
		b.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		b.Fatal(err)
	}
	page := make([]byte, 4096)
	off := int64(0)
	for b.Loop() {
		page[0]++
		if _, err := f.WriteAt(page, off); err != nil {
			b.Fatal(err)
		}
		if err := f.Sync(); err != nil {
			b.Fatal(err)
		}
		off = (off + 4096) % size
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "syncs/s")
}

// BenchmarkAlone is one publisher that waits for each record.
func BenchmarkAlone(b *testing.B) {
	s := openWarm(b)
	defer s.close(b)
	p := newPublisher(s, 1, 1, 1, 128)
	p.create(b)
	batch := <-p.free
	ctx := context.Background()
	var failed error
	done := func(err error) { failed = err }
	b.ReportAllocs()
	for b.Loop() {
		p.fill(batch)
		if err := s.submit(batch, done); err != nil {
			b.Fatal(err)
		}
		if err := s.Sync(ctx); err != nil || failed != nil {
			b.Fatal(err, failed)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "records/s")
}

// BenchmarkLockStep is publishers that wait for each record, each in its log.
func BenchmarkLockStep(b *testing.B) {
	for _, c := range []struct{ publishers, payload int }{{16, 128}, {64, 128}, {64, 512}, {1000, 128}} {
		b.Run(fmt.Sprintf("%d of %dB", c.publishers, c.payload), func(b *testing.B) {
			s := openWarm(b)
			defer s.close(b)
			load(b, s, c.publishers, 1, 1, 1, c.payload, 0)
		})
	}
}

// BenchmarkAsync is publishers that have many batches on their way.
func BenchmarkAsync(b *testing.B) {
	for _, c := range []struct{ publishers, logs, outstanding, records, payload int }{
		{16, 1, 250, 16, 128}, {16, 63, 250, 16, 128}, {16, 1, 4000, 1, 128}, {1, 1, 250, 16, 128}, {1, 1000, 250, 16, 128},
	} {
		b.Run(fmt.Sprintf("%d publishers, %d logs each, %d x %d of %dB", c.publishers, c.logs, c.outstanding, c.records, c.payload), func(b *testing.B) {
			s := openWarm(b)
			defer s.close(b)
			load(b, s, c.publishers, c.logs, c.outstanding, c.records, c.payload, 0)
		})
	}
}

// BenchmarkLarge is records of 4 KiB, into logs that grow and into one that is at its limit.
func BenchmarkLarge(b *testing.B) {
	for _, c := range []struct {
		name string
		logs int
		keep uint64
	}{{"growing", 1, 0}, {"at its limit", 1, 100_000}, {"16 growing", 16, 0}} {
		b.Run(c.name, func(b *testing.B) {
			s := openBench(b, benchDir(b), "")
			defer s.close(b)
			load(b, s, c.logs, 1, 256, 4, 4096, c.keep)
		})
	}
}

// load publishes b.N records and reports how long single batches took.
func load(b *testing.B, s *bench, publishers, logs, outstanding, records, payload int, keep uint64) {
	b.Helper()
	all := make([]*publisher, publishers)
	for i := range all {
		all[i] = newPublisher(s, i, outstanding, records, payload)
		all[i].logs, all[i].keep = logs, keep
		all[i].create(b)
		if keep > 0 {
			all[i].publish(int(2*keep) / records) // until its files are used again
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	var running sync.WaitGroup
	latencies := make([][]time.Duration, publishers)
	for i, p := range all {
		n := b.N / records / publishers
		running.Go(func() {
			if outstanding > 1 {
				p.publish(n)
				return
			}
			for range n {
				began := time.Now()
				p.publish(1)
				latencies[i] = append(latencies[i], time.Since(began))
			}
		})
	}
	running.Wait()
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "records/s")
	if every := slices.Sorted(slices.Values(slices.Concat(latencies...))); len(every) > 0 {
		b.ReportMetric(float64(every[len(every)/2].Microseconds()), "p50-µs")
		b.ReportMetric(float64(every[len(every)*99/100].Microseconds()), "p99-µs")
		b.ReportMetric(float64(every[len(every)-1].Microseconds()), "max-µs")
	}
	for _, p := range all {
		if p.err != nil {
			b.Fatal(p.err)
		}
	}
}

const stored = 10_000_000

// fill makes a store with so many records in one log, and returns its directory.
func fill(b *testing.B) (string, storage.LogID) {
	dir := benchDir(b)
	s := openBench(b, dir, "")
	p := newPublisher(s, 1, 64, 500, 128)
	p.create(b)
	p.publish(stored / 500)
	if p.err != nil {
		b.Fatal(p.err)
	}
	s.close(b)
	return dir, p.log
}

// BenchmarkStored looks at a store of ten million records: how large it is, and how long opening, replaying and reading take.
func BenchmarkStored(b *testing.B) {
	dir, log := fill(b)
	b.Run("size", func(b *testing.B) {
		total := int64(0)
		files, _ := filepath.Glob(filepath.Join(dir, segmentsDir, "*"))
		for _, name := range append(files, filepath.Join(dir, "checkpoint.1"), filepath.Join(dir, "checkpoint.2")) {
			info, err := os.Stat(name)
			if err != nil {
				b.Fatal(err)
			}
			total += info.Size()
		}
		for b.Loop() {
		}
		b.ReportMetric(float64(total)/stored, "B/record")
	})
	b.Run("open", func(b *testing.B) {
		for b.Loop() {
			s := openBench(b, dir, "")
			b.StopTimer()
			s.close(b)
			b.StartTimer()
		}
	})
	b.Run("scan", func(b *testing.B) { scan(b, dir, log, func() {}) })
}

// scan reads a log again and again, each time after something that does not count.
func scan(b *testing.B, dir string, log storage.LogID, before func()) {
	s := openBench(b, dir, "")
	defer s.close(b)
	var f storage.Frame
	records := 0
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		before()
		b.StartTimer()
		q := storage.Query{Log: log, Fields: storage.AllFields}
		for f.More = true; f.More; q.From = f.Next {
			if err := s.Read(context.Background(), &q, &f); err != nil {
				b.Fatal(err)
			}
			records += len(f.Records)
		}
	}
	b.ReportMetric(float64(records)/b.Elapsed().Seconds(), "records/s")
}

// BenchmarkReplay opens a store that ended without being closed, with 1 GB in its journal and none of that anywhere else.
func BenchmarkReplay(b *testing.B) {
	const records, payload = 6_000_000, 128
	dir := benchDir(b)
	for b.Loop() {
		b.StopTimer()
		s := openBench(b, dir, `, "journal_size": "2G"`)
		p := newPublisher(s, 1, 64, 500, payload)
		p.create(b)
		p.publish(records / 500)
		crashed := s.Store.(*Store)
		crashed.stopWorkers()
		if err := errors.Join(p.err, crashed.release(), crashed.unlock()); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
		s = openBench(b, dir, `, "journal_size": "2G"`)
		b.StopTimer()
		if s.opening.Previous.Records != records {
			b.Fatalf("%d records are back", s.opening.Previous.Records)
		}
		p = newPublisher(s, 1, 1, 1, 1)
		p.note(s.submit(&storage.Batch{Ops: []storage.Op{{Kind: storage.Drop, Log: p.log}}}, p.note))
		s.close(b)
		b.StartTimer()
	}
}
