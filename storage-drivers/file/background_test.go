package file

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

const (
	firstJournalFile  = journalDir + "/0000000000000001"
	secondJournalFile = journalDir + "/0000000000000002"
)

// stallingDisk blocks the calls whose description, such as "sync journal/ID", has a prefix.
type stallingDisk struct {
	*faulty.Disk
	prefix  atomic.Pointer[string]
	stalled atomic.Int64
	resumed chan struct{}
}

func (d *stallingDisk) pass(call string) {
	if prefix := d.prefix.Load(); prefix != nil && strings.HasPrefix(call, *prefix) {
		d.stalled.Add(1)
		<-d.resumed
	}
}

func (d *stallingDisk) SyncDir(dir string) error {
	d.pass("sync directory " + dir)
	return d.Disk.SyncDir(dir)
}

func (d *stallingDisk) Open(name string, mode disk.Mode) (disk.File, error) {
	f, err := d.Disk.Open(name, mode)
	if err != nil {
		return nil, err
	}
	return stallingFile{f, d, name}, nil
}

type stallingFile struct {
	disk.File
	disk *stallingDisk
	name string
}

func (f stallingFile) Sync() error {
	f.disk.pass("sync " + f.name)
	return f.File.Sync()
}

func (f stallingFile) Hasten(_, _ int64) { f.disk.pass("hasten " + f.name) }

// stalling is a store with sync: interval on a stallingDisk. It must run in a synctest bubble.
type stalling struct {
	*started
	t      *testing.T
	disk   *stallingDisk
	resume func()
	last   uint64 // sequence of the last record
}

const stallingJournalSize = 4 << 20

func startStalling(t *testing.T, prefix string) *stalling {
	d := &stallingDisk{Disk: faulty.New(), resumed: make(chan struct{})}
	s := &stalling{t: t, disk: d, resume: sync.OnceFunc(func() { close(d.resumed) })}
	s.started = startWith(t, d, map[string]any{
		"sync": "interval", "sync_interval": "1m", "journal_size": stallingJournalSize, "segment_size": 4 << 20,
		"max_open_files": 1024,
	})
	t.Cleanup(s.resume)
	s.must(t, storage.Op{Kind: storage.Create, Log: orders})
	d.prefix.Store(&prefix)
	return s
}

// Records of these sizes go through the journal, and out of line.
const journalled, outOfLine = 70 << 10, 200 << 10

// commit appends a record, and reports whether that is done once all goroutines are blocked.
func (s *stalling) commit(size int) bool {
	s.t.Helper()
	s.number++
	s.last++
	r := storage.Record{Seq: s.last, Payload: payloadOf(s.last, size)}
	r.Sum = storage.RecordSum(&r)
	batch := &storage.Batch{Epoch: s.opening.Epoch, Number: s.number, Durability: storage.Durable}
	batch.Ops = []storage.Op{{Kind: storage.Append, Log: orders, Records: []storage.Record{r}}}
	var done atomic.Bool
	if err := s.Submit(batch, func(err error) { done.Store(err == nil) }); err != nil {
		s.t.Fatal(err)
	}
	synctest.Wait()
	return done.Load()
}

func (s *stalling) mustCommit(records, size int) {
	s.t.Helper()
	for range records {
		if !s.commit(size) {
			s.t.Fatalf("record %d waits for the disk", s.last)
		}
	}
}

// commitUntilStalled commits until the disk blocks a call.
func (s *stalling) commitUntilStalled(size int) {
	s.t.Helper()
	for s.disk.stalled.Load() == 0 {
		if s.last*uint64(size) > 2*stallingJournalSize {
			s.t.Fatal("the disk has blocked no call")
		}
		s.mustCommit(1, size)
	}
}

func TestCommitsGoOnWhileTheDiskIsStuck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stuck   string
		size    int
		records int           // are written first
		pause   time.Duration // follows them
	}{
		"periodic sync":         {stuck: "sync journal", size: journalled, records: 1, pause: time.Minute},
		"out-of-line records":   {stuck: "sync segments", size: outOfLine, records: 3, pause: time.Minute},
		"directory of segments": {stuck: "sync directory segments", size: outOfLine},
		"writeback":             {stuck: "hasten journal", size: journalled},
		"next journal file":     {stuck: "sync " + secondJournalFile, size: journalled},
		"directory of journal":  {stuck: "sync directory journal", size: journalled},
		"previous journal file": {stuck: "sync " + firstJournalFile, size: journalled},
		"file for a rotation": {
			stuck: "sync " + secondJournalFile, size: journalled, records: 20, pause: idleTicks * 2 * idleTime,
		},
		"file before a rotation": {
			stuck: "sync " + firstJournalFile, size: journalled, records: 20, pause: idleTicks * 2 * idleTime,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startStalling(t, c.stuck)
				s.mustCommit(c.records, c.size)
				time.Sleep(c.pause)
				synctest.Wait()
				if c.pause > 0 && s.disk.stalled.Load() == 0 {
					t.Fatal("the disk has blocked no call")
				}
				s.commitUntilStalled(c.size)
				s.mustCommit(10, c.size)
				killed := s.disk.Crash(faulty.LoseNothing())
				s.resume()
				time.Sleep(time.Minute)
				synctest.Wait()
				for _, d := range []*faulty.Disk{killed, s.disk.Crash(faulty.LoseUnsynced())} {
					if state := start(t, d).state(t, orders); state.Count != s.last || state.Cut != nil {
						t.Errorf("%d records have become %+v", s.last, state)
					}
				}
			})
		})
	}
}

func TestFlushWaitsForItsOwnSyncWhileCommitsGoOn(t *testing.T) {
	t.Parallel()
	for _, size := range []int{journalled, outOfLine} {
		synctest.Test(t, func(t *testing.T) {
			s := startStalling(t, "sync journal")
			s.mustCommit(1, size)
			time.Sleep(time.Minute) // the periodic sync is stuck, and does not cover the next records
			synctest.Wait()
			s.mustCommit(3, size)
			flushed, result := s.last, make(chan error, 1)
			go func() { result <- s.Sync(flush.Request(t.Context())) }()
			s.mustCommit(1, size)
			if len(result) > 0 {
				t.Fatal("the flush has not waited for the disk")
			}
			s.resume()
			if err := <-result; err != nil {
				t.Fatal(err)
			}
			if state := start(t, s.disk.Crash(faulty.LoseUnsynced())).state(t, orders); state.Count < flushed {
				t.Errorf("%d records have become %+v", flushed, state)
			}
		})
	}
}

func TestFlushReportsAFailedSyncUntilTheStoreIsReopened(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, ctx := startStalling(t, "nothing"), flush.Request(t.Context())
		s.mustCommit(1, journalled)
		s.disk.Inject(faulty.Fault{Kind: faulty.Sync})
		for range 2 {
			if err := s.Sync(ctx); !errors.Is(err, syscall.EIO) || !errors.Is(err, storage.ErrStopped) {
				t.Errorf("got %v", err)
			}
		}
		s.disk.Heal()
		s.reopen(t)
		if err := s.Sync(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestWritersWaitOnceTheJournalIsFullOfUnsyncedFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startStalling(t, "sync "+firstJournalFile)
		for s.commit(journalled) {
			if s.last*journalled > journal.MaxFiles*stallingJournalSize {
				t.Fatalf("%d records were committed without a sync", s.last)
			}
		}
		if s.last*journalled < (journal.MaxFiles-1)*stallingJournalSize {
			t.Errorf("record %d already waits", s.last)
		}
		if n := s.disk.stalled.Load(); n != 1 {
			t.Errorf("%d syncs are in progress", n)
		}
		s.resume()
		s.mustCommit(1, journalled)
	})
}

func TestFailedSyncInTheBackgroundStopsTheStore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind faulty.Kind
		file string
		size int
	}{
		"previous journal file": {faulty.Sync, firstJournalFile, journalled},
		"next journal file":     {faulty.Sync, secondJournalFile, journalled},
		"directory of segments": {faulty.SyncDir, segmentsDir, outOfLine},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startStalling(t, strings.Join([]string{c.kind.String(), c.file}, " "))
				s.commitUntilStalled(c.size)
				s.mustCommit(1, c.size)
				s.disk.Inject(faulty.Fault{
					Kind: c.kind, Times: 1, Name: func(name string) bool { return strings.HasPrefix(name, c.file) },
				})
				s.resume()
				synctest.Wait()
				err := s.submit(row(orders, s.last+1, s.last+200))
				if !errors.Is(err, syscall.EIO) {
					t.Fatalf("%v, want: %v", err, syscall.EIO)
				}
				s.reopen(t)
				left := start(t, s.disk.Crash(faulty.LoseUnsynced()))
				if state := left.state(t, orders); state.Count != s.last {
					t.Errorf("%d records have become %+v", s.last, state)
				}
			})
		})
	}
}
