package file

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// Whoever deletes a stream to make room does not have to write something for that.
func TestIdleStoreGivesRoomBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := storage.LogID{1}
		d := faulty.New()
		s := startWith(t, d, map[string]any{"reserve": 0, "journal_size": 1 << 20})
		s.must(t, storage.Op{Kind: storage.Create, Log: log})
		s.must(t, row(log, 1, 500))
		s.must(t, storage.Op{Kind: storage.Drop, Log: log})
		<-time.After(2 * idleTime) // of the test's own clock
		if files, err := d.List(segmentsDir); err != nil || len(files) > 0 {
			t.Errorf("%d files are left, %v", len(files), err)
		}
	})
}
