package file

import (
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// Who stops at the gauge can remove, and gets the room back although the files would be kept as a reserve.
func TestCrowdedBeforeFull(t *testing.T) {
	const capacity = 4 << 20
	log := storage.LogID{1}
	d := faulty.New()
	d.Limit(capacity)
	s := startWith(t, d, map[string]any{"journal_size": 64 << 10, "segment_size": 64 << 10, "reserve": capacity})
	store := s.Store.(*Store)
	store.gauge.space = func() (int64, int64) { return capacity, capacity - d.Used() }
	s.must(t, storage.Op{Kind: storage.Create, Log: log})
	for seq := uint64(1); !store.Crowded(); seq += 10 {
		s.must(t, row(log, seq, seq+9))
	}
	if held := store.image.Load().State().Bytes; held < capacity/2 {
		t.Errorf("crowded by %d bytes", held)
	}
	s.must(t, storage.Op{Kind: storage.Drop, Log: log})
	s.reopen(t) // a checkpoint
	full := d.Used()
	store.gauge.space = func() (int64, int64) { return capacity, full - d.Used() }
	if store.Crowded() {
		t.Error("crowded by nothing")
	}
}
