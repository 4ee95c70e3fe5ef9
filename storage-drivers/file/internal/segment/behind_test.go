package segment

import (
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// hastenedFile counts its writebacks.
type hastenedFile struct {
	disk.File
	count int
}

func (f *hastenedFile) Hasten(_, _ int64) { f.count++ }

func TestWritebackBeginsLongBeforeTheSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const busy, quiet, spent, steps = 1, 2, 3, 8
		f, stop := files(t, faulty.New()), make(chan struct{})
		defer close(stop)
		f.EarlyWriteback = true
		go f.SyncBehind(stop, func(err error) { t.Error(err) })
		f.Spend(spent)
		open := make(map[uint64]*File)
		for _, id := range []uint64{busy, quiet, spent} {
			file, err := f.Use(id, disk.Create)
			if err != nil {
				t.Fatal(err)
			}
			file.File = &hastenedFile{File: file.File}
			open[id] = file
		}
		write := func(id uint64, bytes int) {
			f.Wrote(open[id], bytes)
			synctest.Wait()
		}
		for range steps {
			write(quiet, 100)
			write(spent, writebackBytes)
			write(busy, writebackBytes)
		}
		for id, want := range map[uint64]int{busy: steps, quiet: 0, spent: 0} {
			if got := open[id].File.(*hastenedFile).count; got != want {
				t.Errorf("file %d had %d writebacks, want %d", id, got, want)
			}
		}
	})
}
