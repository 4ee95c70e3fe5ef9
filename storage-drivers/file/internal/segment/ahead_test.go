package segment

import (
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

type countedSyncs struct {
	*faulty.Disk
	count int
}

func (d *countedSyncs) SyncDir(dir string) error {
	d.count++
	return d.Disk.SyncDir(dir)
}

func TestSmallFilesShareSyncsOfTheDirectory(t *testing.T) {
	t.Parallel()
	const taken = 100
	d := &countedSyncs{Disk: faulty.New()}
	f := files(t, d)
	if err := d.Disk.SyncDir("."); err != nil {
		t.Fatal(err)
	}
	for range taken {
		s := New(Head{File: f.TakeNew(), Life: 77}, 4<<20)
		row := s.Row()
		row.Add(record(1, 100))
		row.Close()
		if err := f.Link([]*Row{row}, false); err != nil {
			t.Fatal(err)
		}
		if _, exists := d.Crash(faulty.LoseUnsynced()).Files()[f.name(s.File)]; !exists {
			t.Fatalf("file %d is linked, and does not survive a crash", s.File)
		}
	}
	if d.count > taken/10 {
		t.Errorf("%d files take %d syncs of the directory", taken, d.count)
	}
	f.Shrink()
	if entries, err := d.List(dir); err != nil || len(entries) != taken {
		t.Errorf("%d files are left of %d that were taken: %v", len(entries), taken, err)
	}
}
