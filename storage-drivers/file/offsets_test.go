package file

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

var (
	pagedLog      = storage.LogID{1}
	pagedSettings = map[string]any{"segment_size": 256 << 10, "journal_size": 1 << 20}
)

const pagedRecords = 20_000

// pagedDisk returns the disk of a store whose log has segments of several thousand records.
func pagedDisk(t *testing.T) *faulty.Disk {
	d := faulty.New()
	s := startWith(t, d, pagedSettings)
	all := storage.Op{Kind: storage.Append, Log: pagedLog}
	for seq := range uint64(pagedRecords) {
		all.Records = append(all.Records, one(pagedLog, seq+1).Records...)
	}
	all.Records[0].Subject = []byte(firstSubject)
	all.Records[0].Sum = storage.RecordSum(&all.Records[0])
	s.must(t, storage.Op{Kind: storage.Create, Log: pagedLog}, all)
	if _, err := s.Reopen(t.Context()); err != nil { // writes a checkpoint
		t.Fatal(err)
	}
	return d.Crash(faulty.LoseNothing())
}

func (s *started) count(t *testing.T) (records int, err error) {
	err = storage.EachRecord(t.Context(), s, pagedLog, storage.Range{First: 1}, func(page []storage.Record) error {
		records += len(page)
		return nil
	})
	return records, err
}

// firstSubject marks the log's first record. Files are not numbered in the order of their records.
const firstSubject = "1st"

// firstSegment returns the file with the log's first records.
func firstSegment(d *faulty.Disk) string {
	for name := range d.Files() {
		if strings.HasSuffix(name, ".segment") && bytes.Contains(d.Bytes(name), []byte(firstSubject+"payload")) {
			return name
		}
	}
	return ""
}

func TestDamagedIndexIsRebuiltAtItsFirstUse(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(t *testing.T, s *started) int{
		"read": func(*testing.T, *started) int { return pagedRecords },
		"removal": func(t *testing.T, s *started) int {
			ranges := []storage.Range{{First: 5, Last: 9}}
			s.must(t, storage.Op{Kind: storage.Remove, Log: pagedLog, Ranges: ranges, Erase: true})
			return pagedRecords - 5
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := pagedDisk(t)
			file := firstSegment(d)
			if err := d.Flip(file, int64(bytes.LastIndex(d.Bytes(file), []byte("TIDX")))+100, 1); err != nil {
				t.Fatal(err)
			}
			s := startWith(t, d, pagedSettings)
			if len(s.opening.Damage) > 0 {
				t.Fatalf("opening the store has read the index: %+v", s.opening.Damage)
			}
			want := use(t, s)
			if got, err := s.count(t); got != want || err != nil {
				t.Errorf("%d of %d records: %v", got, want, err)
			}
			if state := s.state(t, pagedLog); state.Bytes != uint64(10*want) || len(state.Damage) > 0 {
				t.Errorf("the log is %+v", state)
			}
			slice, err := s.Check(t.Context(), nil, 1<<30)
			if err != nil || len(slice.Damage) != 1 || !strings.Contains(slice.Damage[0].Why, "index rebuilt") {
				t.Errorf("the check found %+v: %v", slice.Damage, err)
			}
		})
	}
}

func TestGroupThatCannotReadTheIndexChangesNothing(t *testing.T) {
	t.Parallel()
	ranges := []storage.Range{{First: 5, Last: 104}}
	for _, c := range []struct {
		name    string
		fault   faulty.Kind
		removal storage.Op
		left    int
	}{
		{"truncation", faulty.Read, storage.Op{Kind: storage.TruncateBefore, Seq: 101}, pagedRecords - 99},
		{"rewind", faulty.Open, storage.Op{Kind: storage.TruncateAfter, Seq: 100}, 100},
		{"erasure", faulty.Open, storage.Op{Kind: storage.Remove, Ranges: ranges, Erase: true}, pagedRecords - 99},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := pagedDisk(t)
			s := startWith(t, d, map[string]any{"segment_size": 256 << 10, "max_open_files": 1})
			file := firstSegment(d)
			d.Inject(faulty.Fault{Kind: c.fault, Name: func(name string) bool { return name == file }})
			var damage *storage.DamageError
			if _, err := s.count(t); !errors.Is(err, syscall.EIO) || errors.As(err, &damage) {
				t.Errorf("reading: %v", err)
			}
			c.removal.Log = pagedLog
			if err := s.submit(one(pagedLog, pagedRecords+1), c.removal); !errors.Is(err, syscall.EIO) {
				t.Errorf("removing: %v", err)
			}
			d.Heal()
			s.holds(t, pagedRecords)
			opening, err := s.Reopen(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			s.holds(t, pagedRecords)
			s = &started{Store: s.Store, opening: opening}
			s.must(t, one(pagedLog, pagedRecords+1), c.removal)
			s.holds(t, c.left)
		})
	}
}

// holds checks that the log has so many records, and no damage.
func (s *started) holds(t *testing.T, want int) {
	t.Helper()
	got, err := s.count(t)
	state := s.state(t, pagedLog)
	if got != want || err != nil || state.Bytes != uint64(10*want) || len(state.Damage) > 0 || state.Cut != nil {
		t.Fatalf("%d of %d records in %+v: %v", got, want, state, err)
	}
}
