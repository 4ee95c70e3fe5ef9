package file

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
	"github.com/trellismq/trellis/storage-drivers/file/internal/tuning"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// The tests of disk use run at a sixteenth of the default sizes, with a virtual clock.
const scale = 16

// meteredDisk notes the length of its files together whenever that may have peaked.
type meteredDisk struct {
	*faulty.Disk
	mu    sync.Mutex
	peaks []diskUse
}

// diskUse is the use of a disk at one moment.
type diskUse struct {
	length  int64
	padding int64 // the header and padding of each file, which are not scaled down
}

func (d *meteredDisk) Open(name string, mode disk.Mode) (disk.File, error) {
	f, err := d.Disk.Open(name, mode)
	if err != nil {
		return nil, err
	}
	return meteredFile{f, d}, nil
}

func (d *meteredDisk) length() (total int64) {
	for _, size := range d.Files() {
		total += size
	}
	return total
}

type meteredFile struct {
	disk.File
	disk *meteredDisk
}

// Close is where peaks end, as a file is closed before it is removed.
func (f meteredFile) Close() error {
	f.disk.note()
	return f.File.Close()
}

func (f meteredFile) Truncate(size int64) error {
	f.disk.note()
	return f.File.Truncate(size)
}

func (d *meteredDisk) note() {
	var use diskUse
	for _, size := range d.Files() {
		use.length, use.padding = use.length+size, use.padding+2*segment.Page
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peaks = append(d.peaks, use)
}

// sized is a store whose disk use is measured.
type sized struct {
	*started
	t     *testing.T
	disk  *meteredDisk
	limit int64
	more  map[string]any
	last  map[storage.LogID]uint64
}

func startSized(t *testing.T, limit int64, more map[string]any) *sized {
	s := &sized{t: t, disk: &meteredDisk{Disk: faulty.New()}, limit: limit, last: map[storage.LogID]uint64{}}
	s.more = map[string]any{
		"journal_size": 128 << 20 / scale, "segment_size": 64 << 20 / scale, "reserve": 1 << 30 / scale,
		"max_open_files": 1024,
	}
	maps.Copy(s.more, more)
	s.open()
	t.Cleanup(s.close)
	return s
}

func (s *sized) open() {
	read, err := conformance.Settings(s.t, table, settings(s.t, s.more))
	if err != nil {
		s.t.Fatal(err)
	}
	thresholds := tuning.From(s.t.Context())
	thresholds.MinOverhead, thresholds.InlineFrom = thresholds.MinOverhead/scale, thresholds.InlineFrom/scale
	ctx := tuning.With(s.t.Context(), thresholds)
	ctx = storage.WithSpace(ctx, storage.Space{Limit: func() int64 { return s.limit }})
	store, opening, err := Driver{Disk: s.disk}.Open(ctx, read, new(conformance.Host))
	if err != nil || opening.Unwritable != nil {
		s.t.Fatal(err, opening.Unwritable)
	}
	s.started = &started{store, opening, 0}
}

func (s *sized) close() {
	if _, err := s.Close(context.Background()); err != nil {
		s.t.Error(err)
	}
}

// crash goes on with what a kill leaves of the store.
func (s *sized) crash() {
	left := &meteredDisk{Disk: s.disk.Crash(faulty.LoseNothing())}
	s.close()
	s.disk = left
	s.open()
}

func payloadOf(seq uint64, size int) []byte { return bytes.Repeat([]byte{byte(seq) | 1}, size) }

// add appends n records to a log, which it creates if need be, together with other operations.
func (s *sized) add(log storage.LogID, n, size int, others ...storage.Op) {
	s.t.Helper()
	var ops []storage.Op
	if _, ok := s.last[log]; !ok {
		ops = append(ops, storage.Op{Kind: storage.Create, Log: log})
	}
	op := storage.Op{Kind: storage.Append, Log: log}
	for range n {
		s.last[log]++
		r := storage.Record{Seq: s.last[log], Payload: payloadOf(s.last[log], size)}
		r.Sum = storage.RecordSum(&r)
		op.Records = append(op.Records, r)
	}
	s.must(s.t, append(append(ops, op), others...)...)
}

func (s *sized) fill(log storage.LogID, bytes, size int) {
	for range bytes / size / 50 {
		s.add(log, 50, size)
	}
}

func purge(log storage.LogID, before uint64) storage.Op {
	return storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: before}
}

func removal(log storage.LogID, seqs ...uint64) storage.Op {
	op := storage.Op{Kind: storage.Remove, Log: log}
	for _, seq := range seqs {
		op.Ranges = append(op.Ranges, storage.Range{First: seq, Last: seq})
	}
	return op
}

// overwrite replaces random ones of the last hot of so many keys, as a bucket does, times in all.
func (s *sized) overwrite(log storage.LogID, keys, hot, times, size int) {
	s.fill(log, keys*size, size)
	at := make([]uint64, hot)
	for i := range at {
		at[i] = uint64(keys - i)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range times / 20 {
		var old []storage.Op
		for i := range uint64(20) {
			key := random.IntN(hot)
			old, at[key] = append(old, removal(log, at[key])), s.last[log]+i+1
		}
		s.add(log, 20, size, old...)
	}
}

// live reads all records, checks them, and returns what they take.
func (s *sized) live() (total int64) {
	s.t.Helper()
	err := storage.EachLog(s.t.Context(), s, func(l *storage.LogInfo) error {
		count := uint64(0)
		err := storage.EachRecord(s.t.Context(), s, l.ID, storage.Range{}, func(page []storage.Record) error {
			for _, r := range page {
				if count++; !bytes.Equal(r.Payload, payloadOf(r.Seq, len(r.Payload))) {
					s.t.Fatalf("record %d has changed", r.Seq)
				}
				total += int64(r.Size()) + 24
			}
			return nil
		})
		if count != l.Count {
			s.t.Errorf("read %d of %d records", count, l.Count)
		}
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return total
}

// expectSmall expects the files to take at most 1.3 times the records, and the resting journal.
func (s *sized) expectSmall(live int64) {
	s.t.Helper()
	if now := s.live(); now != live {
		s.t.Errorf("%d bytes of records have become %d", live, now)
	}
	journal := int64(0)
	for name, size := range s.disk.Files() {
		if strings.HasPrefix(name, journalDir) {
			journal += size
		}
	}
	if rest := max(s.disk.length(), s.disk.Used()) - journal; journal > 3<<20+64<<10 || rest > live*13/10+4<<20/scale {
		s.t.Errorf("%d bytes of journal and %d of other files for %d of records", journal, rest, live)
	}
}

var spaceWorkloads = map[string]func(s *sized){
	"purged": func(s *sized) {
		for n := range 4 {
			s.fill(numberedLog(n), 3<<20, 500)
			s.must(s.t, purge(numberedLog(n), s.last[numberedLog(n)]+1))
		}
	},
	"dropped": func(s *sized) {
		s.fill(orders, 12<<20, 16<<10)
		s.must(s.t, storage.Op{Kind: storage.Drop, Log: orders})
	},
	"a third expired": func(s *sized) {
		s.fill(orders, 3<<20, 500)
		s.must(s.t, purge(orders, s.last[orders]/3))
	},
	"cold keys pin old segments": func(s *sized) { s.overwrite(orders, 300, 100, 10_000, 1000) },
	"random overwrites":          func(s *sized) { s.overwrite(orders, 5000, 5000, 5000, 1000) },
	"one at a time": func(s *sized) {
		for range 1250 {
			s.add(orders, 1, 100)
		}
	},
	"many small logs": func(s *sized) {
		for n := range 5000 / scale {
			s.add(numberedLog(n), 1, 100)
		}
	},
	"many drained queues": func(s *sized) {
		for n := range 1000 / scale {
			s.add(numberedLog(n), 100, 1000, purge(numberedLog(n), 100))
		}
	},
	"a small log in the file of a dropped one": func(s *sized) {
		s.fill(orders, 9<<20, 4<<10)
		s.must(s.t, storage.Op{Kind: storage.Drop, Log: orders})
		time.Sleep(2 * idleTime)
		s.fill(numberedLog(1), 200<<10, 500)
	},
}

func TestSpaceReturnsWithinAMinute(t *testing.T) {
	testsize.ExtendedOnly(t)
	for name, then := range map[string]struct {
		more map[string]any
		wait func(s *sized)
	}{
		"idle":       {nil, func(*sized) { time.Sleep(time.Minute) }},
		"compressed": {map[string]any{"compression": "s2"}, func(*sized) { time.Sleep(time.Minute) }},
		"rare syncs": {map[string]any{"sync": "interval", "sync_interval": "1h"}, func(*sized) { time.Sleep(time.Minute) }},
		"killed": {nil, func(s *sized) {
			s.crash()
			time.Sleep(time.Minute)
		}},
		"restarted": {nil, func(s *sized) {
			s.close()
			s.open()
			time.Sleep(time.Minute)
		}},
		"beside light writes": {nil, func(s *sized) {
			for range 60 {
				s.must(s.t, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte("k")}})
				time.Sleep(time.Second)
			}
		}},
	} {
		if testsize.ForRace(false, name != "beside light writes" && name != "compressed") {
			continue // the race detector gains little from the other ways to wait
		}
		for workload, work := range spaceWorkloads {
			t.Run(workload+"/"+name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					s := startSized(t, 0, then.more)
					work(s)
					live := s.live()
					then.wait(s)
					s.expectSmall(live)
				})
			})
		}
	}
}

func TestIdleStoreStopsWriting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 0, nil)
		s.overwrite(orders, 3000, 3000, 3000, 1000)
		spaceWorkloads["many small logs"](s)
		time.Sleep(time.Minute)
		s.disk.Record()
		time.Sleep(time.Hour)
		if ops := s.disk.History(); len(ops) > 0 {
			t.Errorf("%d operations on the disk, the first: %v", len(ops), ops[0])
		}
	})
}

func TestClosedStoreKeepsNoSpareFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 0, nil)
		spaceWorkloads["purged"](s)
		s.close()
		s.open()
		s.expectSmall(0)
	})
}

func TestSpareFilesAreReusedWhileWritingIsHeavy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 0, map[string]any{"journal_size": 256 << 10, "segment_size": 64 << 10})
		turn := func(seconds int) (created int) {
			s.disk.Record()
			for range seconds {
				s.add(orders, 100, 1000, purge(orders, max(s.last[orders], 500)-500))
				time.Sleep(time.Second)
			}
			for _, op := range s.disk.History() {
				if op.Kind == faulty.Create && strings.HasPrefix(op.Name, segmentsDir) {
					created++
				}
			}
			return created
		}
		turn(20)
		if created := turn(100); created > 40 {
			t.Errorf("%d new files for 160 segments", created)
		}
	})
}

func TestLimitBoundsAllFiles(t *testing.T) {
	const limit, overhead = 48 << 20 / scale, 16 << 20 / scale
	stream := func(logs, size int) func(s *sized) {
		return func(s *sized) {
			keep := uint64(limit / logs / (size + 30))
			for i := range 4 * limit / (32 << 10) {
				log, n := numberedLog(i%logs), 32<<10/size
				s.add(log, n, size, purge(log, max(s.last[log]+uint64(n), keep)-keep+1))
			}
		}
	}
	for name, c := range map[string]struct {
		more map[string]any
		work func(s *sized)
	}{
		"small records":     {nil, stream(1, 100)},
		"large records":     {nil, stream(1, 4000)},
		"many logs":         {nil, stream(20, 1000)},
		"random overwrites": {nil, func(s *sized) { s.overwrite(orders, 3000, 3000, 9000, 1000) }},
		"rare syncs":        {map[string]any{"sync": "interval", "sync_interval": "1h"}, stream(1, 4000)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // no time passes: only the limit makes the store reclaim
				more := map[string]any{"segment_size": 1 << 20} // low enough for these batches to be placed
				maps.Copy(more, c.more)
				s := startSized(t, limit, more)
				c.work(s)
				s.disk.note()
				synctest.Wait() // compaction ends before the read below, which would hold the segments that it replaces
				records := s.live()
				s.disk.mu.Lock()
				peaks := s.disk.peaks
				s.disk.mu.Unlock()
				if live := records + peaks[len(peaks)-1].padding; live < limit*9/10 {
					t.Errorf("%d bytes of records do not reach the limit of %d", live, limit)
				}
				for _, use := range peaks {
					if live := records + use.padding; use.length > max(limit, live)+overhead {
						t.Fatalf("%d bytes of files for %d of records, with a limit of %d", use.length, live, limit)
					}
				}
			})
		})
	}
}

func TestWritersDoNotTakeTheRoomOfCompaction(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, used int64
		admitted     bool
	}{
		"below the stop":                     {before: 700, used: 690, admitted: true},
		"copies were freed, above the stop":  {before: 780, used: 720},
		"above the ceiling and shrinking":    {before: 2000, used: 1990, admitted: true},
		"above the ceiling, too little free": {before: 2000, used: 1991},
	} {
		b := budget{used: c.used, stop: 700, ceiling: 800}
		if got := b.admits(10, c.before); got != c.admitted {
			t.Errorf("%s: admitted %v, want %v", name, got, c.admitted)
		}
	}
}

// Segments with damage are not rewritten, so their waste stays. Writers must not wait for it.
func TestWasteThatCannotBeReclaimedDoesNotBlockWriters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 1, nil)
		s.fill(orders, 4<<20, 1000)
		s.reopen(t)
		for name, size := range s.disk.Files() {
			if strings.HasPrefix(name, segmentsDir) && size > 16<<10 {
				if err := s.disk.Flip(name, segment.Page+100, 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		if _, err := s.Check(t.Context(), nil, 1<<30); err != nil {
			t.Fatal(err)
		}
		damaged := s.state(t, orders).Damage
		sound := storage.Op{Kind: storage.Remove, Log: orders}
		for i := range damaged[1:] {
			sound.Ranges = append(sound.Ranges, storage.Range{First: damaged[i].Last + 1, Last: damaged[i+1].First - 1})
		}
		s.must(t, sound)
		s.fill(numberedLog(1), 1<<20, 1000)
		if s.Store.(*Store).limiter.pinned.Load() == 0 {
			t.Error("the damaged segments have not held the store above its ceiling")
		}
		s.must(t, storage.Op{Kind: storage.Drop, Log: orders})
		time.Sleep(time.Minute)
		if pinned := s.Store.(*Store).limiter.pinned.Load(); pinned > 0 {
			t.Errorf("the ceiling is still raised by %d bytes", pinned)
		}
	})
}

func TestWriterThatWaitsForRoomHearsOfADiskFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 1, nil)
		s.fill(orders, 4<<20, 1000)
		synctest.Wait()
		s.disk.Inject(faulty.Fault{Kind: faulty.Write, Name: func(name string) bool {
			return strings.HasPrefix(name, "checkpoint")
		}})
		s.must(t, purge(orders, s.last[orders])) // takes the store far above its ceiling
		if err := s.submit(one(orders, s.last[orders]+1)); !errors.Is(err, syscall.EIO) {
			t.Errorf("%v, want: %v", err, syscall.EIO)
		}
		s.disk.Heal()
		s.reopen(t)
		s.add(orders, 1, 1000)
		if state := s.state(t, orders); state.Count != 2 {
			t.Errorf("%d records, want 2", state.Count)
		}
	})
}

func TestFullDiskPostponesCompaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 0, nil)
		s.overwrite(orders, 1000, 1000, 2000, 1000)
		live := s.live()
		s.disk.Inject(faulty.Fault{Kind: faulty.Create, Err: syscall.ENOSPC})
		time.Sleep(time.Minute)
		s.must(t, storage.Op{Kind: storage.Accept, Log: orders}) // the store has not stopped
		s.disk.Heal()
		time.Sleep(time.Minute)
		s.expectSmall(live)
	})
}

func TestErasedRecordLeavesTheCheckpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 0, nil)
		spaceWorkloads["many small logs"](s)
		s.add(orders, 3, 200)
		s.reopen(t)
		holds := func() bool {
			return bytes.Contains(append(s.disk.Bytes("checkpoint.1"), s.disk.Bytes("checkpoint.2")...), payloadOf(3, 200))
		}
		if !holds() {
			t.Fatal("the record is not in the checkpoint")
		}
		erase := storage.Op{Kind: storage.Remove, Log: orders, Ranges: []storage.Range{{First: 2, Last: 3}}, Erase: true}
		s.must(t, erase)
		synctest.Wait()
		if holds() {
			t.Error("the checkpoint still has the record")
		}
	})
}
