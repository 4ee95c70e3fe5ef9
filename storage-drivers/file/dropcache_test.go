package file

import (
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// cachingDisk counts the bytes that its files are told to drop from the cache.
type cachingDisk struct {
	disk.Disk
	dropped atomic.Int64
}

type cachingFile struct {
	disk.File
	dropped *atomic.Int64
}

func (d *cachingDisk) Open(name string, mode disk.Mode) (disk.File, error) {
	file, err := d.Disk.Open(name, mode)
	if err != nil {
		return nil, err
	}
	return cachingFile{file, &d.dropped}, nil
}

func (f cachingFile) DropCache(_, n int64) { f.dropped.Add(n) }

func TestOnlyRecordsThatAreRemovedUnreadLeaveTheCache(t *testing.T) {
	t.Parallel()
	const batches, records = 20, 40
	for name, test := range map[string]struct{ truncated, read, dropped bool }{
		"like a Raft log":   {truncated: true, dropped: true},
		"like a work queue": {truncated: true, read: true},
		"growing":           {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, d := storage.LogID{1}, &cachingDisk{Disk: faulty.New()}
			s := startWith(t, d, map[string]any{"segment_size": int64(1 << 20)})
			s.must(t, storage.Op{Kind: storage.Create, Log: log})
			for first := uint64(1); first < batches*records; first += records {
				s.must(t, row(log, first, first+records-1))
				if test.truncated {
					s.must(t, storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: first})
				}
				if test.read {
					query := &storage.Query{Log: log, Fields: storage.AllFields}
					if err := s.Read(t.Context(), query, new(storage.Frame)); err != nil {
						t.Fatal(err)
					}
				}
			}
			dropped, half := d.dropped.Load(), int64(batches*records*1000/2)
			if test.dropped && dropped < half || !test.dropped && dropped > 0 {
				t.Errorf("%d bytes were dropped", dropped)
			}
		})
	}
}
