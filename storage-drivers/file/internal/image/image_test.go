package image

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

var (
	logA, logB  = storage.LogID{1}, storage.LogID{2}
	theSettings = Settings{Store: [16]byte{9}, SegmentSize: 16 << 10}
)

func files(t testing.TB, d disk.Disk) *segment.Files {
	t.Helper()
	if err := d.MakeDir("segments"); err != nil {
		t.Fatal(err)
	}
	f, err := segment.OpenFiles(d, "segments", 10, 1<<20, 16<<10)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// apply applies a batch as a group of its own.
func (im *Image) apply(t testing.TB, ops ...storage.Op) {
	t.Helper()
	number := im.Mark().Applied.Number + 1
	if err := im.Apply(frame.Append(nil, &storage.Batch{Ops: ops}), 1, Applied{1, number}, journal.Position{Number: number + 1}); err != nil {
		t.Fatal(err)
	}
}

func payload(seq uint64, size int) []byte { return fmt.Appendf(nil, "<%0*d>", size-2, seq) }

func records(first, last uint64, size int) storage.Op {
	op := storage.Op{Kind: storage.Append, Log: logA}
	for seq := first; seq <= last; seq++ {
		r := storage.Record{Seq: seq, Subject: []byte("a.b"), Payload: payload(seq, size)}
		r.Sum = storage.RecordSum(&r)
		op.Records = append(op.Records, r)
	}
	return op
}

// sample is an image with logs, documents and holes.
func sample(t testing.TB, d disk.Disk) *Image {
	t.Helper()
	im := New(theSettings, files(t, d))
	im.apply(t, storage.Op{Kind: storage.Create, Log: logA, Label: "orders"}, storage.Op{Kind: storage.Create, Log: logB})
	im.apply(t, records(1, 300, 100))
	im.apply(t, storage.Op{Kind: storage.Remove, Log: logA, Ranges: []storage.Range{{First: 5, Last: 7}, {First: 200, Last: 200}}})
	document := storage.Document{Key: []byte("k"), Value: []byte("v"), Revision: 3}
	document.Sum = storage.DocumentSum(&document)
	im.apply(t, storage.Op{Kind: storage.Put, Document: document})
	return im
}

// checkpointed is what a checkpoint of an image says, once its segments are written.
func checkpointed(t testing.TB, im *Image) []byte {
	t.Helper()
	c := im.Capture(nil)
	if err := c.Write(); err != nil {
		t.Fatal(err)
	}
	return c.Bytes()
}

// seqs reads all of log A.
func seqs(t testing.TB, im *Image) (list []uint64) {
	t.Helper()
	var f storage.Frame
	q := storage.Query{Log: logA, Fields: storage.AllFields, MaxRecords: 50}
	for f.More = true; f.More; q.From = f.Next {
		if err := im.Read(&q, &f); err != nil {
			t.Fatal(err)
		}
		for _, r := range f.Records {
			list = append(list, r.Seq)
		}
	}
	return list
}

func TestLoadedImageIsTheSame(t *testing.T) {
	d := faulty.New()
	im := sample(t, d)
	im.mark.Closed = true
	content := checkpointed(t, im)
	again, err := Load(theSettings, files(t, d), content)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(again.Logs(storage.LogID{}, 9), im.Logs(storage.LogID{}, 9)) || again.State() != im.State() || again.Mark() != im.Mark() {
		t.Errorf("%+v, want %+v", again.State(), im.State())
	}
	if got, want := seqs(t, again), seqs(t, im); len(want) != 296 || !slices.Equal(got, want) {
		t.Errorf("%d records, want %d", len(got), len(want))
	}
	if string(checkpointed(t, again)) != string(content) {
		t.Error("its checkpoint is another one")
	}
}

// Compacting must take away the holes and nothing else.
func TestCompact(t *testing.T) {
	d := faulty.New()
	im := sample(t, d)
	checkpointed(t, im)
	remove := storage.Op{Kind: storage.Remove, Log: logA}
	for seq := uint64(10); seq < 250; seq++ {
		if seq%7 != 0 {
			remove.Ranges = append(remove.Ranges, storage.Range{First: seq, Last: seq})
		}
	}
	im.apply(t, remove)
	want, info := seqs(t, im), im.Logs(logA, 1)
	files := len(im.Files())
	n := 0
	for more := true; more; n++ {
		var err error
		if more, err = im.Compact(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n < 2 || len(im.Files()) >= files {
		t.Errorf("%d files after %d rounds, %d before", len(im.Files()), n, files)
	}
	again, err := Load(theSettings, im.files, checkpointed(t, im))
	if err != nil {
		t.Fatal(err)
	}
	for _, im := range []*Image{im, again} {
		if got := seqs(t, im); !slices.Equal(got, want) || !reflect.DeepEqual(im.Logs(logA, 1), info) {
			t.Errorf("%d records, want %d; %+v, want %+v", len(got), len(want), im.Logs(logA, 1), info)
		}
	}
}

// Where a log is truncated while its end is written anew, it has the same sequences again, in the next segment.
func TestTruncatedWhileItIsCompacted(t *testing.T) {
	im := New(theSettings, files(t, faulty.New()))
	im.apply(t, storage.Op{Kind: storage.Create, Log: logA})
	im.apply(t, records(1, 60, 100))
	im.settings.Seal = true
	im, err := Load(im.settings, im.files, checkpointed(t, im))
	if err != nil {
		t.Fatal(err)
	}
	l := im.logs[logA]
	old := slices.Clone(l.segments)
	c := &compaction{log: l, old: old}
	fresh, err := im.rewrite(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	im.apply(t, storage.Op{Kind: storage.TruncateAfter, Log: logA, Seq: 20})
	im.apply(t, records(21, 50, 100))
	im.replace(c, fresh)
	var f storage.Frame
	if err := im.Read(&storage.Query{Log: logA, Seqs: []uint64{20, 21, 50}}, &f); err != nil || len(f.Records) != 3 {
		t.Errorf("%d records, want 3: %v", len(f.Records), err)
	}
}

// The segment that is added to may be empty, and its file damaged: what comes then is found all the same, and removed.
func TestEmptySegmentIsDamaged(t *testing.T) {
	d := faulty.New()
	im := New(theSettings, files(t, d))
	im.apply(t, storage.Op{Kind: storage.Create, Log: logA})
	im.apply(t, records(1, 20, 100))
	im.apply(t, storage.Op{Kind: storage.Remove, Log: logA, Ranges: []storage.Range{{First: 1, Last: 20}}})
	content := checkpointed(t, im)
	if err := d.Delete("segments/" + path.Base(im.files.Place(im.logs[logA].segments[0].File))); err != nil {
		t.Fatal(err)
	}
	im, err := Load(theSettings, files(t, d), content)
	if err != nil || len(im.Damage()) > 0 {
		t.Fatalf("%v, damage: %v", err, im.Damage())
	}
	im.apply(t, records(21, 30, 100))
	im.apply(t, storage.Op{Kind: storage.Remove, Log: logA, Ranges: []storage.Range{{First: 22, Last: 29}}})
	if got := seqs(t, im); !slices.Equal(got, []uint64{21, 30}) {
		t.Errorf("records %v, want 21 and 30", got)
	}
}

// A repair must take effect whether the damage was noticed before or not, and leave alone what is sound.
func TestRepairOfDamageNobodyNoticed(t *testing.T) {
	d := faulty.New()
	im := sample(t, d)
	checkpointed(t, im)
	place, _ := im.logs[logA].segments[0].Find(20)
	name := "segments/" + path.Base(im.files.Place(place.Segment.File))
	if err := d.Flip(name, int64(place.To)-1, 1); err != nil {
		t.Fatal(err)
	}
	repair := records(20, 21, 100)
	repair.Kind = storage.Repair
	repair.Records[1].Time = 5 // another one
	repair.Records[1].Sum = storage.RecordSum(&repair.Records[1])
	im.apply(t, repair)
	var f storage.Frame
	if err := im.Read(&storage.Query{Log: logA, Seqs: []uint64{20, 21}, Fields: storage.AllFields}, &f); err != nil {
		t.Fatal(err)
	}
	if len(f.Records) != 2 || f.Records[0].Sum != repair.Records[0].Sum || f.Records[1].Time != 0 {
		t.Errorf("%+v", f.Records)
	}
}

// What is erased must be in no file after the next checkpoint.
func TestErase(t *testing.T) {
	d := faulty.New()
	im := sample(t, d)
	checkpointed(t, im)
	erase := storage.Op{Kind: storage.Remove, Log: logA, Erase: true, Ranges: []storage.Range{{First: 9, Last: 9}, {First: 290, Last: 310}}}
	im.apply(t, records(301, 310, 100))
	im.apply(t, erase)
	c := im.Capture(nil)
	if err := c.Write(); err != nil {
		t.Fatal(err)
	}
	if err := c.Erase(); err != nil {
		t.Fatal(err)
	}
	for name := range d.Files() {
		content := string(d.Bytes(name))
		for seq := uint64(1); seq <= 310; seq++ {
			if erased := seq == 9 || seq >= 290; erased && strings.Contains(content, string(payload(seq, 100))) {
				t.Errorf("%s holds record %d", name, seq)
			}
		}
	}
	if got := seqs(t, im); len(got) != 296-1-11 {
		t.Errorf("%d records are left", len(got))
	}
}

// What is removed while a checkpoint is being written must be in the files it names all the same: the removal may
// be lost with the power, and the checkpoint counts without it.
func TestRemovedWhileItIsWritten(t *testing.T) {
	for _, c := range []struct {
		name string
		op   storage.Op
	}{
		{"dropped", storage.Op{Kind: storage.Drop, Log: logA}},
		{"truncated", storage.Op{Kind: storage.TruncateBefore, Log: logA, Seq: 301}},
		{"erased", storage.Op{Kind: storage.Remove, Log: logA, Erase: true, Ranges: []storage.Range{{First: 290, Last: 300}}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := faulty.New()
			im := sample(t, d)
			want := seqs(t, im)
			capture := im.Capture(nil)
			im.apply(t, c.op)
			if err := capture.Write(); err != nil {
				t.Fatal(err)
			}
			again, err := Load(theSettings, files(t, d), capture.Bytes())
			if err != nil {
				t.Fatal(err)
			}
			if found := again.Damage(); len(found) > 0 {
				t.Fatalf("damage: %+v", found)
			}
			if got := seqs(t, again); !slices.Equal(got, want) {
				t.Errorf("%d records, want %d", len(got), len(want))
			}
			next := im.Capture(nil)
			if err := errors.Join(next.Write(), next.Erase()); err != nil {
				t.Fatal(err)
			}
			if im.buffered != 0 {
				t.Errorf("%d bytes count as in memory when all is written", im.buffered)
			}
			for name := range d.Files() {
				if c.op.Erase && strings.Contains(string(d.Bytes(name)), string(payload(295, 100))) {
					t.Errorf("%s holds an erased record", name)
				}
			}
		})
	}
}

// Whatever a checkpoint says, it is refused, or makes an image that can be read.
func FuzzLoad(f *testing.F) {
	d := faulty.New()
	content := checkpointed(f, sample(f, d))
	f.Add(content)
	f.Add(content[:len(content)/2])
	f.Fuzz(func(t *testing.T, content []byte) {
		im, err := Load(theSettings, files(t, d.Crash(faulty.LoseNothing())), content)
		if err != nil {
			return
		}
		total := 0
		for _, info := range im.Logs(storage.LogID{}, 1000) {
			var f storage.Frame
			q := storage.Query{Log: info.ID, Fields: storage.AllFields}
			for f.More = true; f.More && total < 10_000; q.From = f.Next {
				err := im.Read(&q, &f)
				if _, ok := errors.AsType[*storage.DamageError](err); ok {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				for i := range f.Records {
					if total++; !f.Records[i].Intact() {
						t.Fatalf("record %d was served damaged", f.Records[i].Seq)
					}
				}
				if f.More && f.Next < q.From {
					t.Fatalf("after %d comes %d", q.From, f.Next)
				}
			}
		}
	})
}
