package file

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The store was killed with a record in its journal, and has an index to rebuild.
func TestOneIOErrorAtAnyPointOfRecoveryLosesNothing(t *testing.T) {
	t.Parallel()
	live := pagedDisk(t)
	startWith(t, live, pagedSettings).must(t, one(pagedLog, pagedRecords+1))
	killed := live.Crash(faulty.LoseNothing())
	file := firstSegment(killed)
	check(t, killed.Flip(file, int64(bytes.LastIndex(killed.Bytes(file), []byte("TIDX")))+100, 1))
	read, err := conformance.Settings(t, table, settings(t, pagedSettings))
	check(t, err)
	for _, kind := range []faulty.Kind{faulty.Read, faulty.Open} {
		for skip, triggered := 0, true; triggered; skip += testsize.ForRace(1, 7) {
			d := killed.Crash(faulty.LoseNothing())
			d.Inject(faulty.Fault{Kind: kind, Skip: skip, Times: 1})
			store, _, err := Driver{Disk: d}.Open(t.Context(), read, new(conformance.Host))
			if err == nil {
				_, err = (&started{Store: store}).count(t)
				_, closeErr := store.Close(t.Context())
				err = errors.Join(err, closeErr)
			}
			if err != nil && !errors.Is(err, syscall.EIO) {
				t.Fatalf("%v %d: %v", kind, skip, err)
			}
			triggered = d.Heal()
			startWith(t, d, pagedSettings).holds(t, pagedRecords+1)
		}
	}
}

func TestSegmentFileThatIsAwayIsMissingUntilItIsBack(t *testing.T) {
	t.Parallel()
	d := pagedDisk(t)
	file := firstSegment(d)
	check(t, d.Rename(file, "segments/away"))
	var s *started
	for start := range uint64(2) {
		d = d.Crash(faulty.LoseNothing())
		s = startWith(t, d, pagedSettings)
		s.must(t, storage.Op{Kind: storage.TruncateBefore, Log: pagedLog, Seq: start + 2})
		_, err := s.count(t)
		if damage, ok := errors.AsType[*storage.DamageError](err); !ok || !damage.Missing {
			t.Fatalf("start %d: %v", start, err)
		}
	}
	stopped := d.Crash(faulty.LoseNothing())
	check(t, d.Rename("segments/away", file))
	s.holds(t, pagedRecords-2)
	check(t, stopped.Rename("segments/away", file))
	startWith(t, stopped, pagedSettings).holds(t, pagedRecords-2)
}

func TestDamageEndsWhenTheFileIsRestored(t *testing.T) {
	t.Parallel()
	d := pagedDisk(t)
	file := firstSegment(d)
	at := int64(bytes.Index(d.Bytes(file), []byte("payload")))
	check(t, d.Flip(file, at, 1))
	s := startWith(t, d, pagedSettings)
	_, err := s.count(t)
	if damage, ok := errors.AsType[*storage.DamageError](err); !ok || damage.Missing {
		t.Fatal(err)
	}
	_, err = s.Reopen(t.Context()) // writes a checkpoint
	check(t, err)
	d = d.Crash(faulty.LoseNothing())
	check(t, d.Flip(file, at, 1))
	startWith(t, d, pagedSettings).holds(t, pagedRecords)
}

// pagedDirectory is pagedDisk on real files. It also returns the path and the content of the first segment.
func pagedDirectory(t *testing.T) (disk.Disk, string, []byte) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows does not remove open files")
	}
	root, source := t.TempDir(), pagedDisk(t)
	for name := range source.Files() {
		check(t, os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o700))
		check(t, os.WriteFile(filepath.Join(root, name), source.Bytes(name), 0o600))
	}
	d, err := disk.At(root)
	check(t, err)
	return d, filepath.Join(root, firstSegment(source)), source.Bytes(firstSegment(source))
}

func wantMissing(t *testing.T, err error) {
	t.Helper()
	if damage, ok := errors.AsType[*storage.DamageError](err); !ok || !damage.Missing {
		t.Fatalf("want missing records: %v", err)
	}
}

func TestHalfCopiedSegmentIsMissingUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{0, 100 << 10} {
		d, path, content := pagedDirectory(t)
		check(t, os.Truncate(path, size))
		s := startWith(t, d, pagedSettings)
		_, err := s.count(t)
		wantMissing(t, err)
		check(t, os.WriteFile(path+".new", content, 0o600))
		check(t, os.Rename(path+".new", path))
		s.holds(t, pagedRecords)
	}
}

func TestUncachedReadFindsThatAnOpenFileIsGoneAndARepairHelps(t *testing.T) {
	t.Parallel()
	for _, spoil := range []func(string) error{os.Remove, func(path string) error { return os.Truncate(path, 0) }} {
		d, path, _ := pagedDirectory(t)
		s := startWith(t, d, pagedSettings)
		s.holds(t, pagedRecords)
		check(t, spoil(path))
		ctx, q := storage.WithUncachedPass(t.Context()), &storage.Query{Log: pagedLog, From: 1, To: 1}
		wantMissing(t, s.Read(ctx, q, new(storage.Frame)))
		s.must(t, storage.Op{Kind: storage.Repair, Log: pagedLog, Records: one(pagedLog, 1).Records})
		check(t, s.Read(ctx, q, new(storage.Frame)))
	}
}

func TestFileWithTheLastWritesBeforeACrashMustBeBackOrGivenUp(t *testing.T) {
	t.Parallel()
	live := faulty.New()
	s := startWith(t, live, pagedSettings)
	s.must(t, storage.Op{Kind: storage.Create, Log: pagedLog})
	large := storage.Op{Kind: storage.Append, Log: pagedLog}
	for seq := range uint64(1000) {
		large.Records = append(large.Records, one(pagedLog, seq+1).Records...)
	}
	s.must(t, large)
	early := live.Crash(faulty.LoseNothing())
	s.must(t, storage.Op{Kind: storage.Accept, Log: pagedLog}) // records that the append is durable
	killed := live.Crash(faulty.LoseNothing())
	read, err := conformance.Settings(t, table, settings(t, pagedSettings))
	check(t, err)
	for _, name := range []string{"segments/0000000000000001.segment", "journal/0000000000000001.journal"} {
		d := killed.Crash(faulty.LoseNothing())
		if d.Bytes(name) == nil && !writeOnce {
			continue
		}
		for size, source := range map[int64]*faulty.Disk{0: early, 8 << 10: killed} {
			short := source.Crash(faulty.LoseNothing())
			file, err := short.Open(name, disk.Existing)
			check(t, err)
			check(t, errors.Join(file.Truncate(size), file.Close()))
			_, _, err = Driver{Disk: short}.Open(t.Context(), read, new(conformance.Host))
			wantMissing(t, err)
		}
		check(t, d.Rename(name, name+".away"))
		before := d.Digest()
		_, _, err := Driver{Disk: d}.Open(t.Context(), read, new(conformance.Host))
		wantMissing(t, err)
		if d.Digest() != before || !strings.Contains(err.Error(), name) {
			t.Errorf("the refusal has changed files, or does not name %s: %v", name, err)
		}
		without := d.Crash(faulty.LoseNothing())
		check(t, d.Rename(name+".away", name))
		startWith(t, d, pagedSettings).holds(t, 1000)

		file, err := without.Open(name, disk.Create)
		check(t, err)
		_, err = file.WriteAt([]byte("accept\n"), 0)
		check(t, errors.Join(err, file.Close()))
		if damage := startWith(t, without, pagedSettings).opening.Damage; len(damage) == 0 || !damage[0].Acknowledged {
			t.Errorf("without %s: damage %+v", name, damage)
		}
	}
}
