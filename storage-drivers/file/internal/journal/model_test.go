package journal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// history uses a ring as a store does, and knows what a replay from the last checkpoint must find.
type history struct {
	*rand.Rand
	t          *testing.T
	disk       *faulty.Disk
	ring       *Ring
	size       int64
	unhurried  bool
	checkpoint Position
	batches    []string // since the checkpoint
	first      uint64   // number of the first of them
	durable    int      // how many of them were synced
	mayAppend  bool     // no checkpoint holds the position after the last group
}

func (h *history) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// restart opens the ring, and begins an epoch after a replay.
func (h *history) restart(end End) {
	var err error
	h.ring, err = Open(h.disk, dir, store, h.size)
	h.check(err)
	h.ring.Unhurried = h.unhurried
	last, err := LastEpoch(h.disk, dir, store)
	h.check(err)
	if last > h.checkpoint.Epoch || h.durable > 0 && last != h.checkpoint.Epoch {
		h.t.Fatalf("the last epoch is %d, want %d", last, h.checkpoint.Epoch)
	}
	at, err := h.ring.Begin(h.checkpoint.Epoch+1, end.At.Number+1, end.Files)
	h.check(err)
	if slices.Contains(end.Files, at.File) {
		h.t.Fatalf("the new epoch begins in the file %d, which a replay still needs", at.File)
	}
	h.release(at)
}

func (h *history) release(at Position) {
	h.ring.Release(at)
	h.checkpoint = at
	h.first += uint64(len(h.batches))
	h.batches = nil
	h.durable = 0
	h.mayAppend = false
}

func (h *history) sync() {
	h.check(h.ring.Sync())
	h.durable = len(h.batches)
}

func (h *history) write() {
	number := h.first + uint64(len(h.batches))
	batch := fmt.Sprint(number, strings.Repeat("x", h.IntN([]int{20, 20, Page, 3 * Page}[h.IntN(4)])), ";")
	group := append(make([]byte, HeaderSize), batch...)
	syncs := !h.unhurried && h.IntN(3) == 0
	var err error
	switch {
	case h.mayAppend && h.IntN(2) == 0 && h.ring.CanAppend(len(batch)):
		err = h.ring.Append([]byte(batch), 1, syncs)
	case syncs:
		_, err = h.ring.Commit(group, number, 1)
	default:
		_, err = h.ring.Write(group, number, 1)
	}
	h.check(err)
	h.batches = append(h.batches, batch)
	h.mayAppend = true
	if syncs {
		h.durable = len(h.batches)
	}
}

// replay checks that a disk has the batches in order, at least so many, and reports no damage.
func (h *history) replay(d *faulty.Disk, least int) End {
	h.t.Helper()
	found := 0
	end, err := Replay(d, dir, store, h.checkpoint, all, func(g *Group) error {
		want := strings.Join(h.batches[found:found+g.Batches], "")
		if g.First != h.first+uint64(found) || string(g.Frames) != want {
			return fmt.Errorf("batch %d is %.20q, want %.20q", g.First, g.Frames, want)
		}
		found += g.Batches
		return nil
	}, func([]byte) {})
	h.check(err)
	if found < least || end.Acknowledged {
		h.t.Fatalf("found %d batches, want %d; the end is %+v", found, least, end)
	}
	return end
}

func (h *history) checkUsage() {
	entries, err := h.disk.List(dir)
	h.check(err)
	var want int64
	for _, entry := range entries {
		want += int64(len(h.disk.Bytes(dir + "/" + entry.Name)))
	}
	if got, _ := h.ring.Usage(); got != want {
		h.t.Fatalf("the ring counts %d bytes, and its files have %d", got, want)
	}
}

func (h *history) step() {
	switch n := h.IntN(30); {
	case n == 0, h.ring.Turned() >= MaxFiles-1:
		h.sync()
		h.replay(h.disk, len(h.batches))
		h.release(h.ring.Position())
	case n == 1:
		h.sync()
		h.check(h.ring.Mark())
	case n == 2:
		for h.unhurried && !h.ring.PrepareRotation() {
			runtime.Gosched()
		}
		before := h.ring.Position().File
		rotated, err := h.ring.Rotate()
		h.check(err)
		if !rotated || h.ring.Position().File == before {
			h.t.Fatal("the ring has stayed in its file")
		}
		h.mayAppend = false
	case n == 3:
		h.ring.Quiesce()
		h.ring.Trim(1, int64(h.IntN(8))*Page)
		h.checkUsage()
	case n == 4:
		h.ring.Quiesce()
		h.replay(h.disk.Crash(faulty.LoseNothing()), len(h.batches))
		crashed := h.disk.Crash(faulty.LoseSome(h.Uint64()))
		h.check(h.ring.Close())
		h.disk = crashed
		h.restart(h.replay(crashed, h.durable))
	case n < 8:
		h.sync()
		h.replay(h.disk.Crash(faulty.LoseUnsynced()), h.durable)
	default:
		h.write()
	}
}

func TestReplayFindsEverySyncedBatchWhateverTheRingHasDone(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](40, 1000) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := &history{
				Rand: rand.New(rand.NewPCG(seed, 0)), t: t, disk: faulty.New(), unhurried: seed%2 == 0,
				size: []int64{12, 24, 100}[seed%3] * Page,
			}
			h.check(errors.Join(h.disk.MakeDir(dir), h.disk.SyncDir(".")))
			h.restart(End{})
			for range 200 {
				h.step()
			}
			h.check(h.ring.Close())
		})
	}
}

func TestReplayNamesAFileThatIsMissingOrCutOff(t *testing.T) {
	t.Parallel()
	const deleted = -1
	for _, length := range []int64{deleted, 0, 10, fileHead - 1, Page, 3 * Page, 7 * Page} {
		d := faulty.New()
		r := ring(t, d)
		from := begin(t, r, 1, 1)
		write(t, r, numbered(2)...)
		name := fileName(dir, from.File)
		err := errors.Join(r.Close(), d.Cut(name, max(length, 0)))
		if length == deleted {
			err = errors.Join(err, d.Delete(name))
		}
		_, _, end := replayed(t, d, from, all)
		if err != nil || !end.Acknowledged || end.Absent != name || end.Why == "" {
			t.Errorf("with %d bytes, the end is %+v, and the error %v", length, end, err)
		}
	}
}

func TestJournalIsEmptyUntilItHasAGroup(t *testing.T) {
	t.Parallel()
	d := faulty.New()
	r := ring(t, d)
	begin(t, r, 1, 1)
	for _, want := range []bool{true, false} {
		if empty, err := Empty(d, dir); err != nil || empty != want {
			t.Errorf("got %v and %v, want %v", empty, err, want)
		}
		write(t, r, "one")
	}
}

func TestRingGoesOnInAnotherFileAfterEachKindOfFailure(t *testing.T) {
	t.Parallel()
	for _, kind := range []faulty.Kind{faulty.Write, faulty.Sync} {
		for skip := range 30 {
			d := faulty.New()
			r := ring(t, d)
			from := begin(t, r, 1, 1)
			r.Release(from)
			d.Inject(faulty.Fault{Kind: kind, Skip: skip, Times: 1})
			var committed []string
			var err error
			for _, text := range numbered(16) {
				_, err = r.Commit(append(make([]byte, HeaderSize), text...), 1, 1)
				if err != nil {
					break
				}
				committed = append(committed, text)
			}
			if d.Heal() != (err != nil) {
				t.Fatalf("fault %v after %d operations: the error is %v", kind, skip, err)
			}
			next := begin(t, r, 2, 100)
			got, _, _ := replayed(t, d, from, all)
			if len(got) < len(committed) || !slices.Equal(got[:len(committed)], committed) {
				t.Fatalf("fault %v after %d operations: found %q, want %q", kind, skip, got, committed)
			}
			r.Release(next)
			write(t, r, numbered(9)...)
			if got, _, _ = replayed(t, d, next, all); !slices.Equal(got, numbered(9)) {
				t.Fatalf("fault %v after %d operations: the next epoch has %q", kind, skip, got)
			}
			if err := r.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
