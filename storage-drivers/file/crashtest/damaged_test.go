package crashtest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// thorough makes a test damage every byte in use of small stores, and more of larger ones, which takes minutes.
var thorough = testsize.Full()

// specimen is a store that was closed or killed, an older copy of it, and what it holds.
type specimen struct {
	open      Opener
	disk, old *faulty.Disk
	model     *storagetest.Model
	before    *storagetest.Model // what a store that was killed held before its last batch
}

// newSpecimen makes a store by some batches, each done before the next is submitted.
func newSpecimen(t *testing.T, open Opener, seed uint64, batches int, killed bool) *specimen {
	t.Helper()
	d := faulty.New()
	d.Record()
	s, err := begin(newHistory(d, emptySteps(), 0), newWorkload(seed), open)
	if err != nil {
		t.Fatal(err)
	}
	made := &specimen{open: open}
	work := func(batches int) {
		for range batches {
			made.before = s.model
			if err := errors.Join(s.submit(storage.Durable), s.await()); err != nil {
				t.Fatal(err)
			}
		}
	}
	work(batches / 2)
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	made.old = d.Crash(faulty.LoseNothing())
	if err := s.start(); err != nil {
		t.Fatal(err)
	}
	work(batches - batches/2)
	made.model = s.model
	if killed {
		made.disk = d.Crash(faulty.LoseNothing())
	}
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	if !killed {
		made.disk, made.before = d.Crash(faulty.LoseNothing()), nil
	}
	return made
}

// damage is one thing done to a specimen.
type damage struct {
	name string
	do   func(d *faulty.Disk) error
}

// outcome is how a store took damage.
type outcome uint8

const (
	refusedToOpen outcome = iota
	reported
	unnoticed // nothing is missing
	outcomes
)

func (o outcome) String() string {
	return [...]string{"refused to open", "reported", "unnoticed, nothing missing"}[o]
}

// try opens a damaged copy, compares, and works with it.
func (s *specimen) try(d damage) (outcome, error) {
	copied := s.disk.Crash(faulty.LoseNothing())
	if err := d.do(copied); err != nil {
		return 0, err
	}
	store, opening, err := s.open(copied)
	if err != nil {
		return refusedToOpen, nil
	}
	report, err := Damaged(store, opening, s.model)
	if err != nil && s.before != nil {
		// The last batch of a store that was killed may look as if it never had been whole.
		if _, second := Damaged(store, opening, s.before); second == nil {
			err = nil
		}
	}
	if err == nil {
		err = usable(store, opening)
	}
	if closing := closed(store); err == nil {
		err = closing
	}
	if report.Empty() {
		return unnoticed, err
	}
	return reported, err
}

// usable submits a batch, unless the store says that it cannot be written.
func usable(store storage.Store, opening storage.Opening) error {
	if opening.Unwritable != nil {
		return nil
	}
	put := storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte("after"), Revision: 1}}
	put.Document.Sum = storage.DocumentSum(&put.Document)
	done := make(chan error, 1)
	err := store.Submit(&storage.Batch{Epoch: opening.Epoch, Number: 1, Ops: []storage.Op{put}}, func(err error) { done <- err })
	if err != nil {
		return err
	}
	return <-done
}

func closed(store storage.Store) error {
	_, err := store.Close(context.Background())
	return err
}

// suffers tries many kinds of damage, and counts what becomes of them.
func (s *specimen) suffers(t *testing.T, all []damage) (counts [outcomes]int) {
	t.Helper()
	for _, d := range all {
		o, err := s.try(d)
		if err != nil {
			t.Errorf("%s: %v", d.name, err)
		}
		counts[o]++
		if o == refusedToOpen {
			t.Logf("%s: %v", d.name, o)
		}
	}
	for o, n := range counts {
		t.Logf("%v: %d", outcome(o), n)
	}
	return counts
}

// spread lists numbers below a limit, at least so many if there are: the first, the last, and some between.
func spread(limit int64, places int) []int64 {
	step := max(1, limit/int64(places)|1)
	var list []int64
	for n := int64(0); n < limit; n += step {
		list = append(list, n)
	}
	return append(list, limit-1)
}

// emptyStep is at how many bytes of those that were never written damage is done, one in so many.
const emptyStep = 64

// written leaves out most places between bytes that are zero, as they are where a file was only made longer.
func (s *specimen) written(name string, places []int64) []int64 {
	content := s.disk.Bytes(name)
	return slices.DeleteFunc(places, func(at int64) bool {
		around := content[max(0, at-emptyStep):min(int64(len(content)), at+emptyStep)]
		return at%emptyStep != 0 && !slices.ContainsFunc(around, func(b byte) bool { return b != 0 })
	})
}

func (s *specimen) flips(places int) []damage {
	var all []damage
	for name, size := range s.disk.Files() {
		if size == 0 {
			continue
		}
		for _, at := range s.written(name, spread(size, places)) {
			mask := byte(1) << (at % 8)
			all = append(all, damage{fmt.Sprintf("%s: byte %d flipped", name, at), func(d *faulty.Disk) error { return d.Flip(name, at, mask) }})
		}
	}
	return all
}

func (s *specimen) cuts(places int) []damage {
	var all []damage
	for name, size := range s.disk.Files() {
		if size == 0 {
			continue
		}
		for _, at := range s.written(name, spread(size, places)) {
			all = append(all, damage{fmt.Sprintf("%s: cut at %d of %d", name, at, size), func(d *faulty.Disk) error { return d.Cut(name, at) }})
		}
	}
	return all
}

// mixUps lists each file removed, exchanged with each other, emptied, and as it was before.
func (s *specimen) mixUps() []damage {
	var all []damage
	names := slices.Sorted(maps.Keys(s.disk.Files()))
	for i, name := range names {
		all = append(all,
			damage{name + ": removed", func(d *faulty.Disk) error { return d.Delete(name) }},
			damage{name + ": an old copy", func(d *faulty.Disk) error { return ignoreMissing(d.Replace(name, s.old, name)) }})
		for _, other := range names[i+1:] {
			all = append(all, damage{name + ": exchanged with " + other, func(d *faulty.Disk) error { return d.Swap(name, other) }})
		}
	}
	return all
}

// ignoreMissing is for files that were not there in the old copy.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// The simple store takes damage for an end that never was whole, and that must be found.
func TestFindsWhatTheSimpleStoreHides(t *testing.T) {
	s, found := newSpecimen(t, openSimple, 1, 30, false), 0
	for _, d := range s.cuts(20) {
		if _, err := s.try(d); err != nil {
			found++
		}
	}
	if found == 0 {
		t.Error("nothing found")
	}
}
