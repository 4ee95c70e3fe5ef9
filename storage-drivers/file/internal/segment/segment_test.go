package segment

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"syscall"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/test/kit/proptest"
)

const dir = "segments"

func files(t rapid.TB, d disk.Disk) *Files {
	t.Helper()
	if err := d.MakeDir(dir); err != nil {
		t.Fatal(err)
	}
	f, err := OpenFiles(d, dir, 2, 1<<20, 1<<16)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func record(seq uint64, size int) []byte {
	r := storage.Record{Seq: seq, Subject: []byte("s"), Payload: slices.Repeat([]byte{byte(seq)}, size)}
	r.Sum = storage.RecordSum(&r)
	return frame.AppendRecord(nil, &r)
}

func (s *Segment) flush(t rapid.TB, f *Files) {
	t.Helper()
	write := s.Begin()
	if err := write.Run(f); err != nil {
		t.Fatal(err)
	}
	write.End()
}

// restored is the segment as a checkpoint and its file tell of it.
func restored(t rapid.TB, s *Segment, f *Files) (*Segment, error) {
	t.Helper()
	again, rest, err := Restore(Head{Store: s.Store, Log: s.Log}, s.Capacity, s.AppendState(nil))
	if err != nil || len(rest) > 0 {
		t.Fatalf("restored with %v, %d bytes are left", err, len(rest))
	}
	return again, again.Load(f)
}

// content reads what lives in a segment.
func content(t rapid.TB, s *Segment, f *Files) map[uint64]int {
	t.Helper()
	found := make(map[uint64]int)
	s.Ascend(0, func(p Place) bool {
		b, ok := s.Memory(p)
		if !ok {
			file, err := f.Use(s.File, disk.ReadOnly)
			if err != nil {
				t.Fatal(err)
			}
			b = make([]byte, p.To-p.From)
			if _, err := readAt(file, b, int64(p.From)); err != nil {
				t.Fatal(err)
			}
			if err := f.Done(file); err != nil {
				t.Fatal(err)
			}
		}
		var r storage.Record
		if !frame.Parse(b, p.Seq, s.Salt(), &r) {
			t.Fatalf("record %d is damaged", p.Seq)
		}
		found[p.Seq] = r.Size()
		return true
	})
	return found
}

// A segment must hold what a map would, through any order of additions, removals, writes and openings.
func TestAgainstMap(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		f := files(t, faulty.New())
		s := New(Head{Store: [16]byte{1}, Log: storage.LogID{2}, File: f.Take(), Life: 0x1234567812345678}, 1<<20)
		model := make(map[uint64]int)
		last := uint64(0)
		remove := func(first, last uint64) {
			maps.DeleteFunc(model, func(seq uint64, _ int) bool { return first <= seq && seq <= last })
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				for range rapid.IntRange(1, 50).Draw(t, "n") {
					last += rapid.SampledFrom([]uint64{1, 1, 1, 2, 1000}).Draw(t, "step")
					size := rapid.IntRange(0, 300).Draw(t, "size")
					s.Add(last, record(last, size))
					model[last] = size + 1
				}
			},
			"remove": func(t *rapid.T) {
				first := rapid.Uint64Range(0, last+1).Draw(t, "first")
				to := first + rapid.Uint64Range(0, 20).Draw(t, "n")
				s.Remove(first, to, nil)
				remove(first, to)
			},
			"remove before": func(t *rapid.T) {
				seq := rapid.Uint64Range(0, last/2+1).Draw(t, "seq")
				s.RemoveBefore(seq)
				if seq > 0 {
					remove(0, seq-1)
				}
			},
			"remove after": func(t *rapid.T) {
				seq := last - min(last, rapid.Uint64Range(0, 30).Draw(t, "n"))
				s.RemoveAfter(seq)
				remove(seq+1, math.MaxUint64)
				last = seq
			},
			"write": func(t *rapid.T) { s.flush(t, f) },
			"open": func(t *rapid.T) {
				s.Mark()
				s.flush(t, f)
				again, err := restored(t, s, f)
				if err != nil {
					t.Fatal(err)
				}
				s = again
			},
			"": func(t *rapid.T) {
				bytes := uint64(0)
				for _, size := range model {
					bytes += uint64(size)
				}
				if s.Count() != len(model) || s.Bytes() != bytes {
					t.Fatalf("%d records of %d bytes, want %d of %d", s.Count(), s.Bytes(), len(model), bytes)
				}
				if got := content(t, s, f); !maps.Equal(got, model) {
					t.Fatalf("%v, want %v", got, model)
				}
				var down []uint64
				s.Descend(math.MaxUint64, func(p Place) bool {
					down = append(down, p.Seq)
					return true
				})
				slices.Reverse(down)
				if want := slices.Sorted(maps.Keys(model)); !slices.Equal(down, want) {
					t.Fatalf("downwards %v, want %v", down, want)
				}
			},
		})
	})
}

// sample is a segment of two stretches in its file.
func sample(t rapid.TB, d disk.Disk, sealed bool) (*Segment, *Files) {
	t.Helper()
	f := files(t, d)
	s := New(Head{Store: [16]byte{1}, Log: storage.LogID{2}, File: f.Take(), Life: 77}, 1<<20)
	for seq := range uint64(20) {
		s.Add(seq+1, record(seq+1, 100))
	}
	s.Mark()
	s.Add(30, record(30, 100))
	s.Remove(5, 6, nil)
	if sealed {
		s.Seal()
	} else {
		s.Mark()
	}
	s.flush(t, f)
	return s, f
}

// An index that is damaged is made anew from the records.
func TestIndexIsMadeAnew(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		t.Run(fmt.Sprintf("sealed %v", sealed), func(t *testing.T) {
			d := faulty.New()
			s, f := sample(t, d, sealed)
			want := content(t, s, f)
			for _, at := range []int64{8, int64(s.block.Offset) + 3, int64(s.block.Offset) + blockHead} {
				if err := d.Flip(f.name(s.File), at, 4); err != nil {
					t.Fatal(err)
				}
				again, err := restored(t, s, f)
				if !errors.Is(err, ErrDamaged) || again.Lost || !maps.Equal(content(t, again, f), want) {
					t.Errorf("byte %d changed: %v, lost %v", at, err, again.Lost)
				}
				if err := d.Flip(f.name(s.File), at, 4); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// A file that is not the segment's is noticed.
func TestFilesMixedUp(t *testing.T) {
	d := faulty.New()
	s, f := sample(t, d, true)
	before := s.AppendState(nil)
	other := New(Head{Store: s.Store, Log: s.Log, File: f.Take(), Life: 78}, 1<<20)
	other.Add(1, record(1, 100))
	other.Seal()
	other.flush(t, f)
	for name, damage := range map[string]func(d *faulty.Disk) error{
		"swapped": func(d *faulty.Disk) error { return d.Swap(f.name(s.File), f.name(other.File)) },
		"cut":     func(d *faulty.Disk) error { return d.Cut(f.name(s.File), Page+10) },
		"gone":    func(d *faulty.Disk) error { return d.Delete(f.name(s.File)) },
	} {
		t.Run(name, func(t *testing.T) {
			d := d.Crash(faulty.LoseNothing())
			if err := damage(d); err != nil {
				t.Fatal(err)
			}
			again, _, err := Restore(Head{Store: s.Store, Log: s.Log}, s.Capacity, before)
			if err != nil {
				t.Fatal(err)
			}
			if err := again.Load(files(t, d)); !errors.Is(err, ErrDamaged) || !again.Lost {
				t.Errorf("%v, lost %v", err, again.Lost)
			}
		})
	}
}

// A file is synced when it has to be closed. If that fails, whoever caused it need not care; Sync must, until somebody has taken note.
func TestSyncOfClosedFileFails(t *testing.T) {
	d := faulty.New()
	f := files(t, d)
	d.Inject(faulty.Fault{Kind: faulty.Sync, Times: 1})
	for id := range uint64(4) { // two may be open
		file, err := f.Use(id+1, disk.Create)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt([]byte("x"), 0); err != nil {
			t.Fatal(err)
		}
		f.Wrote(file, 0)
		_ = f.Done(file)
	}
	for range 2 { // whoever comes second must not take the files for durable
		if err := f.Sync(); !errors.Is(err, syscall.EIO) {
			t.Errorf("%v, want: %v", err, syscall.EIO)
		}
	}
	if err := f.Lost(); !errors.Is(err, syscall.EIO) {
		t.Errorf("lost: %v, want: %v", err, syscall.EIO)
	}
	if err := f.Sync(); err != nil {
		t.Errorf("after it was taken note of: %v", err)
	}
}

// Whatever a checkpoint says of a segment, and whatever its file holds, it is refused or makes a segment that can be walked through.
func FuzzRestore(f *testing.F) {
	d := faulty.New()
	s, all := sample(f, d, false)
	state := s.AppendState(nil)
	f.Add(state, d.Bytes(all.name(s.File))[:s.End()])
	f.Add(state[:len(state)-3], []byte{})
	f.Fuzz(func(t *testing.T, state, content []byte) {
		if len(content) > 1<<18 {
			return
		}
		d := faulty.New()
		all := files(t, d)
		s, _, err := Restore(s.Head, 1<<20, state)
		if err != nil || s.End() > 1<<20 || s.count > 1<<20 {
			return
		}
		file, err := all.Use(s.File, disk.Create)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt(content, 0); err != nil {
			t.Fatal(err)
		}
		if err := all.Done(file); err != nil {
			t.Fatal(err)
		}
		if err := s.Load(all); err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatal(err)
		}
		if s.Lost {
			return
		}
		last := uint64(0)
		s.Ascend(0, func(p Place) bool {
			if p.Seq < last || p.To < p.From || p.To > s.End() {
				t.Fatalf("%d after %d, from %d to %d of %d", p.Seq, last, p.From, p.To, s.End())
			}
			last = p.Seq
			return true
		})
	})
}

// What SyncBehind could not sync is not taken for durable by whoever syncs next.
func TestSyncBehindFails(t *testing.T) {
	d := faulty.New()
	f := files(t, d)
	file, err := f.Use(1, disk.Create)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte("x"), 0); err != nil {
		t.Fatal(err)
	}
	f.Wrote(file, syncBehindBytes)
	if err := f.Done(file); err != nil {
		t.Fatal(err)
	}
	d.Inject(faulty.Fault{Kind: faulty.Sync, Times: 1})
	var told error
	f.SyncBehind(nil, func(err error) { told = err }) // returns as it fails
	if !errors.Is(told, syscall.EIO) {
		t.Errorf("%v, want: %v", told, syscall.EIO)
	}
	if err := f.Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("then: %v, want: %v", err, syscall.EIO)
	}
}

// watched is a disk that tells when a file is about to be synced.
type watched struct {
	disk.Disk
	syncing func()
}

func (d watched) Open(name string, mode disk.Mode) (disk.File, error) {
	f, err := d.Disk.Open(name, mode)
	return watchedFile{f, d.syncing}, err
}

type watchedFile struct {
	disk.File
	syncing func()
}

func (f watchedFile) Sync() error {
	f.syncing()
	return f.File.Sync()
}

// Whoever syncs while somebody else does has to wait: what is on its way to the disk is not durable yet.
func TestSyncsTakeTurns(t *testing.T) {
	var f *Files
	syncs := 0
	f = files(t, watched{faulty.New(), func() {
		syncs++
		if f.syncing.TryLock() {
			f.syncing.Unlock()
			t.Error("another Sync would take the file for durable")
		}
	}})
	file, err := f.Use(1, disk.Create)
	if err != nil {
		t.Fatal(err)
	}
	f.Wrote(file, 0)
	if err := errors.Join(f.Done(file), f.Sync()); err != nil || syncs != 1 {
		t.Errorf("%d syncs, %v", syncs, err)
	}
}
