package journal

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// watched is a file that counts what makes no difference to its bytes.
type watched struct {
	disk.File
	through, syncs int
	hastened       [][2]int64
}

func (w *watched) WriteThrough(p []byte, off int64) (int, error) {
	w.through++
	return w.File.WriteThrough(p, off)
}

func (w *watched) Sync() error {
	w.syncs++
	return w.File.Sync()
}

func (w *watched) Hasten(off, n int64) { w.hastened = append(w.hastened, [2]int64{off, n}) }

// watch begins a ring with a large file.
func watch(t *testing.T) (*Ring, *watched) {
	t.Helper()
	r := ring(t, faulty.New())
	r.Resize(8 * writebackStep)
	begin(t, r, 1, 1)
	w := &watched{File: r.current.File}
	r.current.File = w
	return r, w
}

func TestRunsOfSmallCommitsAreWrittenThrough(t *testing.T) {
	r, w := watch(t)
	from, written := r.Position(), 0
	for i, c := range []struct {
		write                        func([]byte, uint64, int) ([]byte, error)
		size, groups, through, syncs int
	}{
		{r.Commit, Page, throughFrom - 1, 0, throughFrom - 1},
		{r.Commit, Page, 3, 3, 3},
		{r.Commit, Page + 1, 1, 0, 1},
		{r.Commit, Page / 2, throughFrom, 1, throughFrom},
		{r.Write, Page, 1, 0, 0},
		{r.Commit, Page, 1, 0, 1},
	} {
		w.through, w.syncs = 0, 0
		for range c.groups {
			if _, err := c.write(make([]byte, c.size), 1, 1); err != nil {
				t.Fatal(err)
			}
		}
		if written += c.groups; w.through != c.through || w.syncs != c.syncs {
			t.Errorf("run %d: %d written through and %d syncs, want %d and %d", i, w.through, w.syncs, c.through, c.syncs)
		}
	}
	if got, _, _ := replayed(t, r.disk, from, all); len(got) != written {
		t.Errorf("%d of %d groups are replayed", len(got), written)
	}
}

func TestUnsyncedGroupsAreHastenedInWholeSteps(t *testing.T) {
	r, w := watch(t)
	for _, size := range []int{writebackStep - 2*Page, 100, 100, 2 * writebackStep} {
		if _, err := r.Write(make([]byte, size), 1, 1); err != nil {
			t.Fatal(err)
		}
	}
	if want := [][2]int64{{0, writebackStep}, {writebackStep, 2 * writebackStep}}; !slices.Equal(w.hastened, want) {
		t.Errorf("hastened %v, want %v", w.hastened, want)
	}
}
