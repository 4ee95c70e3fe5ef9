package crashtest

import (
	"context"
	"errors"
	"math"
	"os"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/tuning"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// sizes are those of the driver's files, and of what it keeps.
type sizes struct{ journal, segment, reserve, open int64 }

var (
	tiny  = sizes{journal: 64 << 10, segment: 16 << 10, reserve: 64 << 10, open: 2}
	bare  = sizes{journal: 64 << 10, segment: 16 << 10, reserve: 0, open: 1}
	roomy = sizes{journal: 128 << 10, segment: 64 << 10, reserve: 1 << 20, open: 100}
)

// driver opens stores of the file driver.
func driver(s sizes) Opener { return driverWith(context.Background(), s) }

func driverWith(ctx context.Context, s sizes, more ...option.Field) Opener {
	text := option.Value{Kind: option.String, Text: "unused"}
	number := func(name string, n int64) option.Field {
		return option.Field{Key: name, Value: &option.Value{Kind: option.Int, Int: n}}
	}
	value := &option.Value{Kind: option.Map, Fields: []option.Field{
		{Key: "dir", Value: &text},
		number("journal_size", s.journal), number("segment_size", s.segment), number("reserve", s.reserve), number("max_open_files", s.open),
	}}
	value.Fields = append(value.Fields, more...)
	return func(d disk.Disk) (storage.Store, storage.Opening, error) {
		var report option.Report
		driver := file.Driver{Disk: d}
		settings := driver.Describe().Options.Read(option.NewNode("store", option.Position{}, value, &report))
		if err := report.Err(); err != nil {
			return nil, storage.Opening{}, err
		}
		return driver.Open(ctx, settings, new(conformance.Host))
	}
}

// paging opens stores that load the offsets of their records three at a time, and keep one such piece in memory.
func paging(s sizes) Opener {
	thresholds := tuning.From(context.Background())
	thresholds.CachedOffsets = 3
	return driverWith(pagecache.With(tuning.With(context.Background(), thresholds), pagecache.New(1)), s)
}

var openDriver = driver(tiny)

func TestPowerLossWithOffsetsOnDemand(t *testing.T) {
	testsize.ExtendedOnly(t)
	check := func(s sizes, batches int, faults bool) Check {
		every := testsize.Pick(97, 3)
		return Check{Open: paging(s), Batches: batches, Faults: faults, Losses: 2, Nested: 15, Every: every}
	}
	losePower(t, testsize.Pick(150, 10_000), check(tiny, 300, true), check(bare, 200, false))
}

// At every operation of a disk its power may be lost, and nothing acknowledged is. An ordinary test looks at some
// operations of few histories.
func TestPowerLoss(t *testing.T) {
	want, every := testsize.Pick(500, 30_000), testsize.Pick(41, 3)
	if text := os.Getenv("CRASHTEST_STATES"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("CRASHTEST_STATES: %v", err)
		}
		want, every = n, 3
	}
	check := func(s sizes, batches int, faults bool) Check {
		return Check{Open: driver(s), Batches: batches, Faults: faults, Losses: 3, Nested: 15, Every: every}
	}
	losePower(t, want, check(tiny, 120, false), check(tiny, 300, true), check(bare, 300, false), check(roomy, 400, true))
}

// The check must find mistakes that lose what was acknowledged only if power is lost at the wrong moment.
func TestFindsMistakes(t *testing.T) {
	for _, planted := range []struct {
		name  string
		syncs func(name string) syncing
		dirs  syncing
	}{
		{"the journal is not synced", named(".journal", leftOut), inTime},
		{"a failed sync of the journal is tried again", named(".journal", insisted), inTime},
		{"segments are not synced before the journal is used again", named(".segment", leftOut), inTime},
		{"segments are synced after the checkpoint is written", named(".segment", delayed), inTime},
		{"checkpoints are not synced", named("checkpoint.", leftOut), inTime},
		{"directories are not synced", named("nothing", leftOut), leftOut},
	} {
		t.Run(planted.name, func(t *testing.T) {
			t.Parallel()
			finds(t, Check{Open: driver(tiny), Work: makes(driver(tiny), planted.syncs, planted.dirs), Batches: 300, Faults: true, Losses: 1, Every: 11})
		})
	}
}

// Whatever happens to a file, nothing wrong is served, and nothing is missing without a word.
func TestDamage(t *testing.T) {
	testsize.ExtendedOnly(t)
	for _, c := range []struct {
		name    string
		seed    uint64
		batches int
		killed  bool
		open    Opener
	}{
		{"closed", 0, 30, false, openDriver}, {"closed, larger", 1, 60, false, openDriver},
		{"killed", 2, 20, true, openDriver}, {"killed, larger", 3, 80, true, openDriver},
		{"closed, offsets on demand", 1, 60, false, paging(tiny)},
	} {
		s := newSpecimen(t, c.open, c.seed, c.batches, c.killed)
		places := 20 // of a file
		switch whole := c.batches <= 30; {
		case thorough && whole:
			places = math.MaxInt
		case thorough:
			places = 1000
		}
		for _, kind := range []struct {
			name string
			all  []damage
		}{{"bytes flipped", s.flips(places)}, {"files cut", s.cuts(places)}, {"files mixed up", s.mixUps()}} {
			t.Run(c.name+"/"+kind.name, func(t *testing.T) {
				t.Parallel()
				s.suffers(t, kind.all)
			})
		}
	}
}

// A second store on one disk is refused, and the first goes on.
func TestSecondStore(t *testing.T) {
	d := faulty.New()
	first, opening, err := openDriver(d)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := openDriver(d); !errors.Is(err, storage.ErrLocked) {
		t.Errorf("second store: %v, want: %v", err, storage.ErrLocked)
	}
	if err := errors.Join(usable(first, opening), closed(first)); err != nil {
		t.Error(err)
	}
	again, opening, err := openDriver(d)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(usable(again, opening), closed(again)); err != nil {
		t.Error(err)
	}
}
