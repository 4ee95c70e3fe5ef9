package file

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
	"github.com/trellismq/trellis/test/kit/testsize"
)

var rareSyncs = map[string]any{"sync": "interval", "sync_interval": "1h"}

// bytesSynced returns how many bytes of pages the recorded operations have made durable in a folder.
func bytesSynced(d *faulty.Disk, dir string) (total int) {
	dirty := map[string]map[int64]bool{}
	for _, op := range d.History() {
		switch {
		case !strings.HasPrefix(op.Name, dir):
		case op.Kind == faulty.Sync:
			total += len(dirty[op.Name]) * journal.Page
			delete(dirty, op.Name)
		case op.Kind == faulty.Write:
			if dirty[op.Name] == nil {
				dirty[op.Name] = map[int64]bool{}
			}
			for page := op.Offset / journal.Page; page*journal.Page < op.Offset+op.Size; page++ {
				dirty[op.Name][page] = true
			}
		}
	}
	return total
}

func TestUnsyncedWritesSharePagesAndSurviveAKill(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const size = 200
		count := testsize.ForRace(5000, 1000)
		s := startSized(t, 0, map[string]any{"sync": "interval", "sync_interval": "1s"})
		s.disk.Record()
		for range count {
			s.add(orders, 1, size)
		}
		killed := s.disk.Crash(faulty.LoseNothing())
		time.Sleep(2 * time.Second)
		if n := bytesSynced(s.disk.Disk, journalDir); n < count*size || n > count*size*3/2 {
			t.Errorf("%d bytes of journal for %d of payload", n, count*size)
		}
		if state := start(t, killed).state(t, orders); state.Count != uint64(count) {
			t.Errorf("%d of %d records are left after a kill", state.Count, count)
		}
	})
}

func TestFailedBatchLeavesThePackedGroupAsItWas(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]faulty.Fault{
		"torn frames": {Kind: faulty.Write, Times: 1, Keep: 10},
		"torn header": {Kind: faulty.Write, Skip: 1, Times: 1, Keep: 10},
		"whole write": {Kind: faulty.Write, Skip: 1, Times: 1, Keep: journal.HeaderSize},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startSized(t, 0, rareSyncs)
				s.add(orders, 1, 100)
				s.add(orders, 1, 100)
				s.disk.Inject(fault)
				if err := s.submit(one(orders, 3)); !errors.Is(err, syscall.EIO) {
					t.Fatalf("%v, want: %v", err, syscall.EIO)
				}
				s.reopen(t)
				if state := s.state(t, orders); state.Count != 2 || state.Cut != nil {
					t.Errorf("after reopening: %+v", state)
				}
			})
		})
	}
}

func TestShortLivedRecordsDoNotReachSegments(t *testing.T) {
	t.Parallel()
	const total = 12 << 20
	for name, c := range map[string]struct {
		more          map[string]any
		size, records int
	}{
		"small records":             {nil, 200, 50},
		"small records, rare syncs": {rareSyncs, 200, 50},
		"large records, rare syncs": {rareSyncs, 140 << 10, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startSized(t, 0, c.more)
				s.disk.Record()
				keep := uint64(2 * c.records)
				for range total / (c.size * c.records) {
					s.add(orders, c.records, c.size, purge(orders, max(s.last[orders], keep)-keep+1))
					synctest.Wait() // a checkpoint writes what is live when it was requested
				}
				live := s.live()
				s.close()
				if n := bytesSynced(s.disk.Disk, segmentsDir); n > total/2 {
					t.Errorf("%d of %d bytes have reached segments", n, total)
				}
				s.open()
				if now := s.live(); now != live || live == 0 {
					t.Errorf("%d bytes of records have become %d", live, now)
				}
			})
		})
	}
}

func TestSpaceReturnsSecondsAfterABurst(t *testing.T) {
	t.Parallel()
	for name, more := range map[string]map[string]any{"synced": nil, "rare syncs": rareSyncs} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startSized(t, 0, more)
				spaceWorkloads["purged"](s)
				s.fill(orders, 100<<10, 500)
				live := s.live()
				time.Sleep(3*idleTime + idleTime/2)
				s.expectSmall(live)
			})
		})
	}
}

func TestJournalFilesFollowTheLiveData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 0, map[string]any{"journal_size": 128 << 20})
		for range 40 {
			s.add(orders, 2000, 500, purge(orders, s.last[orders]+1))
		}
		for name, size := range s.disk.Files() {
			if strings.HasPrefix(name, journalDir) && size > 33<<20 {
				t.Errorf("%s has %d bytes for 1 MB of live data", name, size)
			}
		}
	})
}
