package segment

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// filled takes files, and writes size bytes to each.
func filled(t *testing.T, f *Files, take func() uint64, count, size int) (ids []uint64) {
	t.Helper()
	for range count {
		file, err := f.Use(take(), disk.Create)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt(make([]byte, size), 0); err != nil {
			t.Fatal(err)
		}
		if err := f.Done(file); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, file.ID)
	}
	return ids
}

func TestShortLivedFilesAreReusedAmongThemselves(t *testing.T) {
	t.Parallel()
	f := files(t, faulty.New())
	full, small := filled(t, f, f.Take, 2, 1<<16), filled(t, f, f.TakeShortLived, 2, 2*Page)
	f.Recycle(slices.Concat(full[:1], small, full[1:]))
	got := []uint64{f.TakeShortLived(), f.Take(), f.TakeLinked(), f.Take(), f.TakeShortLived()}
	if want := []uint64{small[1], full[1], full[0], 5, small[0]}; !slices.Equal(got, want) {
		t.Errorf("taken: %v, want %v", got, want)
	}
}

func TestShortLivedSparesCountTowardsTheReserveAndEndLikeOthers(t *testing.T) {
	t.Parallel()
	const reserve, size = 1 << 20, 4 * Page
	for name, end := range map[string]func(*Files){
		"idle":    (*Files).Shrink,
		"erasure": func(f *Files) { f.DiscardSpares(); f.Recycle(nil) },
	} {
		f := files(t, faulty.New())
		f.Recycle(filled(t, f, f.TakeShortLived, 2*reserve/size, size))
		if bytes, inUse := f.Usage(); bytes != reserve || inUse != 0 {
			t.Errorf("%d bytes are kept, and %d files are in use", bytes, inUse)
		}
		end(f)
		if bytes, _ := f.Usage(); bytes != 0 || len(f.shortLived) != 0 {
			t.Errorf("%s: %d bytes and %d marks are left", name, bytes, len(f.shortLived))
		}
	}
}
