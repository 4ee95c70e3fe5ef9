package journal

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// unhurried begins an Unhurried ring, and writes small groups until it has prepared its second file.
func unhurried(t *testing.T) (d *faulty.Disk, r *Ring, from Position, texts []string) {
	t.Helper()
	d = faulty.New()
	r = ring(t, d)
	if err := d.SyncDir("."); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Quiesce)
	r.Unhurried = true
	r.Resize(8 * leadPart * Page)
	from = begin(t, r, 1, 1)
	for r.successor == nil {
		texts = append(texts, writeUnsynced(t, r, "small"))
	}
	<-r.successor.done
	return d, r, from, texts
}

func writeUnsynced(t *testing.T, r *Ring, text string) string {
	t.Helper()
	if _, err := r.Write(append(make([]byte, HeaderSize), text...), 1, 1); err != nil {
		t.Fatal(err)
	}
	return text
}

func TestPreparedFileIsEnteredWithoutASync(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"at the expected group": 1, "when the file is full earlier": 20 * Page} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, r, from, texts := unhurried(t)
			entry := r.successor.entry
			d.Record()
			for r.Position().File == from.File {
				texts = append(texts, writeUnsynced(t, r, string(make([]byte, size))))
			}
			if r.Position().Entry != entry {
				t.Errorf("the file was prepared for group %d, and begins with %d", entry, r.Position().Entry)
			}
			if slices.ContainsFunc(d.History(), func(op faulty.Operation) bool { return op.Kind == faulty.Sync }) {
				t.Errorf("the writer has synced: %v", d.History())
			}
			if got, _, _ := replayed(t, d, from, all); !slices.Equal(got, texts) {
				t.Errorf("%d of %d groups are replayed", len(got), len(texts))
			}
			for seed := range uint64(20) {
				got, _, end := replayed(t, d.Crash(faulty.LoseSome(seed)), from, all)
				if end.Acknowledged || end.Absent != "" || !slices.Equal(got, texts[:len(got)]) {
					t.Errorf("seed %d: %d groups, and the end is %+v", seed, len(got), end)
				}
			}
		})
	}
}

func TestLossInThePreviousFileIsDamageOnceThatWasSynced(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ synced, later bool }{
		"not synced":                        {later: true},
		"the marker after the switch tells": {synced: true},
		"a later group tells":               {synced: true, later: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, r, from, _ := unhurried(t)
			for r.Position().File == from.File {
				writeUnsynced(t, r, "small")
			}
			marker := r.left[0].end.Offset
			if c.synced {
				if err := r.BeginSync(nil).Run(); err != nil {
					t.Fatal(err)
				}
			}
			flipped := []int64{2*Page + 5}
			if c.later {
				writeUnsynced(t, r, "later")
				flipped = append(flipped, marker+5)
			}
			for _, offset := range flipped {
				if err := d.Flip(fileName(dir, from.File), offset, 1); err != nil {
					t.Fatal(err)
				}
			}
			got, lost, end := replayed(t, d, from, all)
			if len(got) != 1 || end.Acknowledged != c.synced || slices.Contains(lost, "later") != c.later {
				t.Errorf("found %q, lost %d, ended with %+v", got, len(lost), end)
			}
		})
	}
}

func TestSyncCoversOnlyTheGroupsBeforeItBegan(t *testing.T) {
	t.Parallel()
	_, r, _, _ := unhurried(t)
	pending := r.BeginSync(nil)
	if r.CanAppend(1) {
		t.Error("a group that is being synced takes more frames")
	}
	writeUnsynced(t, r, "later")
	if err := pending.Run(); err != nil || !r.Unsynced() {
		t.Errorf("%v; the later group counts as durable: %t", err, !r.Unsynced())
	}
}
