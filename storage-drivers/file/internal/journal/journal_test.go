package journal

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

const dir = "journal"

var store = Store{1, 2, 3}

// ring opens a ring of small files on a disk.
func ring(t testing.TB, d disk.Disk) *Ring {
	t.Helper()
	if err := d.MakeDir(dir); err != nil {
		t.Fatal(err)
	}
	r, err := Open(d, dir, store, 8*Page)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func begin(t testing.TB, r *Ring, epoch, number uint64) Position {
	t.Helper()
	at, err := r.Begin(epoch, number, nil)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// write writes groups that say what they are, and syncs each.
func write(t testing.TB, r *Ring, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if _, err := r.Write(append(make([]byte, HeaderSize), text...), 1, 1); err != nil {
			t.Fatal(err)
		}
		if err := r.Sync(); err != nil {
			t.Fatal(err)
		}
	}
}

// replayed is what a replay finds.
func replayed(t testing.TB, d disk.Disk, from Position, limit uint64) (texts, lost []string, end End) {
	t.Helper()
	end, err := Replay(d, dir, store, from, limit, func(g *Group) error {
		texts = append(texts, string(g.Frames))
		return nil
	}, func(frames []byte) { lost = append(lost, string(frames)) })
	if err != nil {
		t.Fatal(err)
	}
	return texts, lost, end
}

func numbered(n int) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprintf("group %d", i))
	}
	return texts
}

const all = ^uint64(0)

func TestReplayFollowsTheRing(t *testing.T) {
	d := faulty.New()
	r := ring(t, d)
	from := begin(t, r, 1, 1)
	texts := numbered(15)
	write(t, r, texts...)
	if r.Turned() != 3 {
		t.Fatalf("%d files are used, want 3", r.Turned())
	}
	got, lost, end := replayed(t, d, from, all)
	if !slices.Equal(got, texts) || lost != nil || end.Why != "" || end.At != r.Position() {
		t.Errorf("found %q, lost %q, ended with %+v", got, lost, end)
	}
	if got, _, _ = replayed(t, d, from, 3); !slices.Equal(got, texts[:3]) {
		t.Errorf("up to the third: %q", got)
	}
	middle := r.Position()
	write(t, r, "last")
	r.Release(middle)
	if got, _, _ = replayed(t, d, middle, all); !slices.Equal(got, []string{"last"}) {
		t.Errorf("from the middle: %q", got)
	}
	if r.Turned() != 1 {
		t.Errorf("%d files are used after the release", r.Turned())
	}
}

// What an earlier epoch left must not be taken for a successor.
func TestEarlierEpochs(t *testing.T) {
	d := faulty.New()
	r := ring(t, d)
	begin(t, r, 1, 1)
	write(t, r, numbered(5)...)
	from := begin(t, r, 2, 2)
	for n := range 5 {
		got, _, end := replayed(t, d, from, all)
		if len(got) != n || end.Why != "" {
			t.Fatalf("after %d groups of the second epoch: %q, %+v", n, got, end)
		}
		write(t, r, "second epoch")
	}
}

// A group that does not fit into a file makes it longer.
func TestLargeGroup(t *testing.T) {
	d := faulty.New()
	r := ring(t, d)
	from := begin(t, r, 1, 1)
	large := string(make([]byte, 20*Page))
	write(t, r, "small", large, "small")
	if got, _, _ := replayed(t, d, from, all); !slices.Equal(got, []string{"small", large, "small"}) {
		t.Errorf("%d groups came back", len(got))
	}
}

func TestEnds(t *testing.T) {
	const page = 4 * Page // of the fourth group, the first file has six
	for _, c := range []struct {
		name         string
		groups       int
		mark         bool
		damage       func(d *faulty.Disk, name string) error
		found        int
		why          bool
		acknowledged bool
	}{
		{"nothing is wrong", 4, false, func(*faulty.Disk, string) error { return nil }, 4, false, false},
		{"the last group is not whole", 4, false, func(d *faulty.Disk, name string) error { return d.Flip(name, page+HeaderSize, 1) }, 3, true, false},
		{"the same, but there is a mark", 4, true, func(d *faulty.Disk, name string) error { return d.Flip(name, page+HeaderSize, 1) }, 3, true, true},
		{"a group in the middle is damaged", 5, false, func(d *faulty.Disk, name string) error { return d.Flip(name, page+HeaderSize, 1) }, 3, true, true},
		{"a header in the middle is damaged", 5, false, func(d *faulty.Disk, name string) error { return d.Flip(name, page+20, 1) }, 3, true, true},
		{"one is damaged and the rest is in another file", 9, false, func(d *faulty.Disk, name string) error { return d.Cut(name, page) }, 3, true, true},
		{"the file is gone", 3, false, func(d *faulty.Disk, name string) error { return d.Delete(name) }, 0, true, true},
		{"the header of the file is damaged", 3, false, func(d *faulty.Disk, name string) error { return d.Flip(name, 9, 1) }, 0, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := faulty.New()
			r := ring(t, d)
			from := begin(t, r, 1, 1)
			write(t, r, numbered(c.groups)...)
			if c.mark {
				if err := r.Mark(); err != nil {
					t.Fatal(err)
				}
			}
			if err := r.Close(); err != nil {
				t.Fatal(err)
			}
			if err := c.damage(d, fileName(dir, from.File)); err != nil {
				t.Fatal(err)
			}
			got, _, end := replayed(t, d, from, all)
			if len(got) != c.found || (end.Why != "") != c.why || end.Acknowledged != c.acknowledged {
				t.Errorf("found %q, ended with %+v", got, end)
			}
		})
	}
}

// Groups that came after a missing one, but had not been synced when it went missing, are no damage.
func TestUnsyncedGroupsMayBeMissing(t *testing.T) {
	d := faulty.New()
	r := ring(t, d)
	from := begin(t, r, 1, 1)
	write(t, r, "synced")
	for range 3 {
		if _, err := r.Write(append(make([]byte, HeaderSize), "not synced"...), 1, 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Flip(fileName(dir, from.File), 2*Page+5, 1); err != nil {
		t.Fatal(err)
	}
	got, lost, end := replayed(t, d, from, all)
	if len(got) != 1 || len(lost) != 2 || end.Acknowledged {
		t.Errorf("found %q, lost %q, ended with %+v", got, lost, end)
	}
}

// A turn that could not be written in full may lead a replay to the next file: no row begins there before the position of the
// new one is written down.
func TestFailedTurn(t *testing.T) {
	d := faulty.New()
	r := ring(t, d)
	from := begin(t, r, 1, 1)
	write(t, r, numbered(6)...)
	d.Inject(faulty.Fault{
		Kind: faulty.Write, Times: 1, Keep: HeaderSize,
		Name: func(name string) bool { return name == fileName(dir, from.File) },
	})
	if _, err := r.Write(append(make([]byte, HeaderSize), "more"...), 1, 1); err == nil {
		t.Fatal("the turn did not fail")
	}
	begin(t, r, 2, 8)
	if got, _, end := replayed(t, d, from, all); len(got) != 6 || end.Acknowledged {
		t.Errorf("found %q, ended with %+v", got, end)
	}
}

// A writer waits until files are released, and is woken by a failure.
func TestWriterWaits(t *testing.T) {
	d := faulty.New()
	r := ring(t, d)
	begin(t, r, 1, 1)
	write(t, r, numbered(6*MaxFiles)...)
	next := func() error {
		_, err := r.Write(append(make([]byte, HeaderSize), "more"...), 1, 1)
		return err
	}
	ended := make(chan error, 1)
	position := r.Position()
	go func() { ended <- next() }()
	r.Release(position)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	write(t, r, numbered(6*MaxFiles-7)...)
	reason := errors.New("the disk failed")
	go func() { ended <- next() }()
	r.Fail(reason)
	if err := <-ended; !errors.Is(err, reason) {
		t.Errorf("a writer that waits ends with %v", err)
	}
}

// Whatever is in a file, a replay ends, and what it finds are groups of this epoch in a row.
func FuzzReplay(f *testing.F) {
	d := faulty.New()
	r := ring(f, d)
	from := begin(f, r, 1, 1)
	write(f, r, numbered(3)...)
	intact := d.Bytes(fileName(dir, from.File))[:5*Page]
	f.Add(intact[Page:], 0, byte(0))
	f.Add(intact[2*Page:], 48, byte(0xff))
	f.Add([]byte("no group"), 0, byte(0))
	f.Fuzz(func(t *testing.T, content []byte, at int, mask byte) {
		if len(content) > 1<<20 {
			return
		}
		d := faulty.New()
		r := ring(t, d)
		from := begin(t, r, 1, 1)
		if at >= 0 && at < len(content) {
			content = slices.Clone(content)
			content[at] ^= mask
		}
		if _, err := r.current.WriteAt(content, Page); err != nil {
			t.Fatal(err)
		}
		number := uint64(0)
		end, err := Replay(d, dir, store, from, all, func(g *Group) error {
			if number++; g.Number < number || len(g.Frames) > len(content) {
				t.Fatalf("group %d of %d bytes in %d bytes, number %d", g.Number, len(g.Frames), len(content), number)
			}
			return nil
		}, func([]byte) {})
		if err != nil || end.At.Number <= number {
			t.Fatalf("ended with %+v, %v after %d groups", end, err, number)
		}
	})
}

// A file that grows is synced first, so that a group can tell how long it is, unless nobody waits for syncs. If power is lost then, nothing durable is missing.
func TestGrowing(t *testing.T) {
	for _, unhurried := range []bool{false, true} {
		d := faulty.New()
		if err := errors.Join(d.MakeDir(dir), d.SyncDir(".")); err != nil {
			t.Fatal(err)
		}
		r, err := Open(d, dir, store, 4*fillStep)
		if err != nil {
			t.Fatal(err)
		}
		r.Unhurried = unhurried
		from := begin(t, r, 1, 1)
		write(t, r, "durable")
		d.Record()
		if _, err := r.Write(make([]byte, HeaderSize+fillStep), 1, 1); err != nil {
			t.Fatal(err)
		}
		synced := slices.ContainsFunc(d.History(), func(op faulty.Operation) bool { return op.Kind == faulty.Sync })
		if synced == unhurried {
			t.Errorf("unhurried: %v, but synced: %v", unhurried, synced)
		}
		texts, _, end := replayed(t, d.Crash(faulty.LoseUnsynced()), from, all)
		if !slices.Equal(texts, []string{"durable"}) || end.Acknowledged {
			t.Errorf("unhurried: %v, after a loss of power there is %q, and the end is %+v", unhurried, texts, end)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}
}
