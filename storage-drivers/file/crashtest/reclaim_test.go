package crashtest

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/tuning"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// reclaiming opens stores that keep small logs inline from so many logs on, and have a size limit unless it is 0.
func reclaiming(s sizes, inlineFrom int, limit int64) Opener {
	ctx := tuning.With(context.Background(), tuning.Thresholds{
		MinOverhead: 48 << 10, InlineFrom: inlineFrom, RestingJournal: 16 << 10, CachedOffsets: uint32(inlineFrom),
	})
	return driverWith(storage.WithSpace(ctx, storage.Space{Limit: func() int64 { return limit }}), s)
}

// reclaimSteps counts the files that were removed or truncated, by directory.
func reclaimSteps(d *faulty.Disk, counts map[string]int) {
	for _, op := range d.History() {
		if dir, _, ok := strings.Cut(op.Name, "/"); ok && (op.Kind == faulty.Remove || op.Kind == faulty.Truncate) {
			counts[dir]++
		}
	}
}

// The histories have pauses, on a virtual clock, in which the store compacts and shrinks its journal. Others have a size
// limit that makes it do so while it is written.
func TestPowerLossWhileReclaiming(t *testing.T) {
	testsize.ExtendedOnly(t)
	want, every := testsize.Pick(120, 5000), testsize.Pick(71, 3)
	for name, c := range map[string]struct {
		open   Opener
		faults bool
	}{
		"idle":               {reclaiming(roomy, 0, 0), false},
		"idle, inline":       {reclaiming(tiny, 2, 0), true},
		"at a limit":         {reclaiming(tiny, 0, 1), true},
		"at a limit, inline": {reclaiming(roomy, 3, 64<<10), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			states, steps := new(States), map[string]int{}
			seen := func() bool { return steps["journal"] > 0 && steps["segments"] > 0 }
			for seed := firstSeed() + 1; (states.Distinct() < want || !seen()) && !t.Failed(); seed++ {
				var worked *faulty.Disk
				check := Check{
					Open: c.open, Batches: 200, Faults: c.faults, Losses: 2, Nested: 15, Every: every, States: states,
					Pause: time.Sleep,
					Work: func(d disk.Disk) (storage.Store, storage.Opening, error) {
						worked = d.(*faulty.Disk)
						return c.open(d)
					},
				}
				synctest.Test(t, func(t *testing.T) {
					if err := check.Run(seed); err != nil {
						t.Error(err)
					}
				})
				if reclaimSteps(worked, steps); seed > firstSeed()+20 && !seen() {
					t.Fatalf("the histories do not give space back: %v", steps)
				}
			}
			t.Logf("%d different disks, of histories with %v", states.Distinct(), steps)
		})
	}
}
