package crashtest

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
	"github.com/trellismq/trellis/storage-drivers/file/internal/tuning"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// syncingEvery opens stores with sync: interval.
func syncingEvery(s sizes, interval time.Duration) Opener {
	ctx := tuning.With(context.Background(), tuning.Thresholds{InlineFrom: 4, RestingJournal: 16 << 10})
	text := func(name, text string) option.Field {
		return option.Field{Key: name, Value: &option.Value{Kind: option.String, Text: text}}
	}
	return driverWith(ctx, s, text("sync", "interval"), text("sync_interval", interval.String()))
}

// countShortcuts counts the rewritten group headers, and the segment files that were removed with unsynced data.
func countShortcuts(d *faulty.Disk) (packed, neverSynced int) {
	dirty := map[string]bool{}
	for _, op := range d.History() {
		switch {
		case strings.HasSuffix(op.Name, ".journal") && op.Kind == faulty.Write && op.Size == journal.HeaderSize:
			packed++
		case !strings.HasSuffix(op.Name, ".segment"):
		case op.Kind == faulty.Remove && dirty[op.Name]:
			neverSynced++
		default:
			dirty[op.Name] = op.Kind == faulty.Write
		}
	}
	return packed, neverSynced
}

func runInVirtualTime(t *testing.T, check *Check, seed uint64) (err error) {
	synctest.Test(t, func(*testing.T) { err = check.Run(seed) })
	return err
}

// A store that syncs at intervals packs its groups, frees short-lived files without syncing them, and writes to the
// next journal file before the last is durable. A kill loses nothing that it has acknowledged, and a power loss only a
// suffix from after the last sync.
func TestPowerLossBetweenSyncs(t *testing.T) {
	testsize.ExtendedOnly(t)
	want, every := testsize.Pick(120, 8000), testsize.Pick(71, 3)
	for name, c := range map[string]struct {
		sizes    sizes
		interval time.Duration
		faults   bool
		slow     bool
	}{
		"frequent syncs":         {tiny, 5 * time.Second, false, false},
		"frequent syncs, faults": {roomy, 5 * time.Second, true, false},
		"rare syncs, faults":     {tiny, time.Hour, true, false},
		"slow syncs":             {tiny, 5 * time.Second, false, true},
		"slow syncs, faults":     {roomy, 5 * time.Second, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			open, states := syncingEvery(c.sizes, c.interval), new(States)
			packed, neverSynced, switches := 0, 0, 0
			seen := func() bool { return packed > 0 && switches > 0 && (neverSynced > 0 || c.interval < time.Hour) }
			for seed := firstSeed() + 1; (states.Distinct() < want || !seen()) && !t.Failed(); seed++ {
				var worked *faulty.Disk
				check := Check{
					Open: open, Batches: 200, Faults: c.faults, Losses: 2, Nested: 15, Every: every, States: states,
					Pause: time.Sleep, SyncInterval: c.interval,
					Work: func(d disk.Disk) (storage.Store, storage.Opening, error) {
						worked = d.(*faulty.Disk)
						if c.slow {
							return open(slowJournal{d})
						}
						return open(d)
					},
				}
				if err := runInVirtualTime(t, &check, seed); err != nil {
					t.Error(err)
				}
				p, n := countShortcuts(worked)
				packed, neverSynced = packed+p, neverSynced+n
				switches += countUnsyncedSwitches(worked)
				if seed > firstSeed()+40 && !seen() {
					t.Fatalf("%d packed groups, %d files that were never synced, %d unsynced switches",
						packed, neverSynced, switches)
				}
			}
			t.Logf("%d different disks, %d packed groups, %d unsynced files, %d unsynced switches",
				states.Distinct(), packed, neverSynced, switches)
		})
	}
}

// countUnsyncedReuses counts the segment files that got a new header while they had unsynced records.
func countUnsyncedReuses(d *faulty.Disk) (reuses int) {
	dirty := map[string]bool{}
	for _, op := range d.History() {
		isWrite := op.Kind == faulty.Write
		if isWrite && op.Offset == 0 && dirty[op.Name] && strings.HasSuffix(op.Name, ".segment") {
			reuses++
		}
		dirty[op.Name] = isWrite && op.Offset > 0
	}
	return reuses
}

// After a power loss, a reused file may hold any mixture of its lives.
func TestPowerLossWhileShortLivedFilesAreReused(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	want, every := testsize.Pick(200, 20_000), testsize.Pick(71, 11)
	states, reuses := new(States), 0
	for seed := firstSeed() + 1; (states.Distinct() < want || reuses == 0) && !t.Failed(); seed++ {
		interval := []time.Duration{time.Hour, 5 * time.Second}[seed/2%2]
		open := syncingEvery(roomy, interval)
		var worked *faulty.Disk
		check := Check{
			Open: open, Batches: 300, Faults: seed%2 == 0, Losses: 2, Nested: 15, Every: every, States: states,
			Pause: time.Sleep, SyncInterval: interval, rolling: true,
			Work: func(d disk.Disk) (storage.Store, storage.Opening, error) {
				worked = d.(*faulty.Disk)
				return open(d)
			},
		}
		if err := runInVirtualTime(t, &check, seed); err != nil {
			t.Error(err)
		}
		reuses += countUnsyncedReuses(worked)
		if seed > firstSeed()+40 && reuses == 0 {
			t.Fatal("no file was reused before its sync")
		}
	}
	t.Logf("%d different disks, %d files that were reused before their sync", states.Distinct(), reuses)
}

// lateHeaders is a disk on which a rewritten group header is delayed until the file's next write or sync.
type lateHeaders struct{ disk.Disk }

func (d lateHeaders) Open(name string, mode disk.Mode) (disk.File, error) {
	f, err := d.Disk.Open(name, mode)
	if err != nil || !strings.HasSuffix(name, ".journal") {
		return f, err
	}
	return &lateHeaderFile{File: f}, nil
}

type lateHeaderFile struct {
	disk.File
	header []byte
	offset int64
}

func (f *lateHeaderFile) flush() {
	if f.header != nil {
		_, _ = f.File.WriteAt(f.header, f.offset) // the test injects no faults
		f.header = nil
	}
}

func (f *lateHeaderFile) WriteAt(p []byte, off int64) (int, error) {
	f.flush()
	if len(p) != journal.HeaderSize {
		return f.File.WriteAt(p, off)
	}
	f.header, f.offset = append([]byte(nil), p...), off
	return len(p), nil
}

func (f *lateHeaderFile) Sync() error {
	f.flush()
	return f.File.Sync()
}

func TestFindsBatchesThatAKillWouldLose(t *testing.T) {
	t.Parallel()
	open := syncingEvery(tiny, time.Hour)
	check := Check{
		Open: open, Batches: 100, Every: 3, SyncInterval: time.Hour,
		Work: func(d disk.Disk) (storage.Store, storage.Opening, error) { return open(lateHeaders{d}) },
	}
	finds(t, check)
}
