package tiered

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/crashtest"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/objects/dir"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// closeCounter adds up the requests of the stores that a test has closed.
type closeCounter struct {
	*store
	puts, deletes *atomic.Uint64
}

func (c closeCounter) Close(ctx context.Context) (storage.State, error) {
	status := c.Status()
	c.puts.Add(status.Puts)
	c.deletes.Add(status.Deletes)
	return c.store.Close(ctx)
}

// The local store and the objects share one simulated disk, so the power fails between any two of their operations.
func TestPowerLossDuringUploadsAndRemovals(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"always", "interval"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			var puts, deletes atomic.Uint64
			check := crashtest.Check{
				Batches: 120, Losses: 1, Nested: 40, Every: testsize.Pick(37, 3), Pause: time.Sleep,
				States: new(crashtest.States),
			}
			if mode == "interval" {
				check.SyncInterval = time.Second
			}
			check.Open = func(d disk.Disk) (storage.Store, storage.Opening, error) {
				driver := New([]storage.Driver{file.Driver{Disk: d}}, dir.Driver{Disk: d})
				driver.tuning = eager
				driver.tuning.tick = time.Second
				settings, err := conformance.Settings(t, driver.Describe().Options, fmt.Sprintf(`{
					"keep_local": 500, "object_size": "2KB",
					"objects": {"driver": "dir", "dir": "unused", "prefix": "o"},
					"local": {"driver": "file", "dir": "unused", "journal_size": "64KB", "segment_size": "16KB",
					"reserve": "64KB", "sync": %q}}`, mode))
				if err != nil {
					return nil, storage.Opening{}, err
				}
				opened, opening, err := driver.Open(context.Background(), settings, new(conformance.Host))
				if err != nil {
					return nil, opening, err
				}
				return closeCounter{opened.(*store), &puts, &deletes}, opening, nil
			}
			for seed := uint64(1); check.States.Distinct() < testsize.Pick(150, 10_000) || deletes.Load() == 0; seed++ {
				synctest.Test(t, func(t *testing.T) {
					if err := check.Run(seed); err != nil {
						t.Fatal(err)
					}
				})
				if t.Failed() || seed > 1000 {
					t.Fatalf("stopped at seed %d", seed)
				}
			}
			t.Logf("%d disks, %d uploads, %d deletions", check.States.Distinct(), puts.Load(), deletes.Load())
		})
	}
}
