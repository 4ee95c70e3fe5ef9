package image

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

func TestPlacedGroupIsAppliedWithoutReadingTheDisk(t *testing.T) {
	t.Parallel()
	d := faulty.New()
	im := New(theSettings, files(t, d))
	im.apply(t, storage.Op{Kind: storage.Create, Log: logA}, records(1, 2, 100))
	ops := []storage.Op{{Kind: storage.TruncateBefore, Log: logA, Seq: 3}, records(3, 5, 1000)}
	frames, placed, err := im.Place(frame.Append(nil, &storage.Batch{Ops: ops}), 1, 1000, nil, true)
	if err != nil || placed.Rows == nil {
		t.Fatalf("nothing was placed: %v", err)
	}
	if _, err := placed.Rows.End(); err != nil {
		t.Fatal(err)
	}
	l := im.logs[logA]
	im.seal(l, l.open(), l.open().Tail()) // the segment can no longer adopt the records
	d.Inject(faulty.Fault{Kind: faulty.Read})
	if err := im.Apply(frames, 1, Applied{1, 2}, journal.Position{Number: 3}); err != nil {
		t.Fatal(err)
	}
	d.Heal()
	if got := seqs(t, im); !slices.Equal(got, []uint64{3, 4, 5}) {
		t.Errorf("records %v, want 3 to 5", got)
	}
}
