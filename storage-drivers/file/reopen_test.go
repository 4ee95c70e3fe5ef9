package file

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// stop has the store find its disk full once.
func (s *started) stop(t *testing.T, d *faulty.Disk) {
	t.Helper()
	d.Inject(faulty.Fault{Kind: faulty.Write, Err: syscall.ENOSPC})
	if err := s.submit(storage.Op{Kind: storage.Create, Log: storage.LogID{99}}); !errors.Is(err, storage.ErrFull) {
		t.Fatalf("on a full disk: %v", err)
	}
	d.Heal()
}

func (s *started) reopen(t *testing.T) {
	t.Helper()
	opening, err := s.Reopen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s.opening, s.number = opening, 0
}

// Reopening writes what came after the last checkpoint to other files, and removes those that are being read.
func TestReadsBesideReopeningFindNoDamage(t *testing.T) {
	log := storage.LogID{1}
	d := faulty.New()
	s := startWith(t, d, map[string]any{"reserve": 0, "journal_size": 1 << 20})
	s.must(t, storage.Op{Kind: storage.Create, Log: log})
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reading.Go(func() {
		var f storage.Frame
		for ctx.Err() == nil {
			if err := s.Read(t.Context(), &storage.Query{Log: log, Reverse: true, MaxRecords: 1, Fields: storage.AllFields}, &f); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for seq := uint64(1); seq < 4000; seq += 40 {
		s.must(t, row(log, seq, seq+39), storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: seq})
		s.stop(t, d)
		s.reopen(t)
	}
}

// Room that is made bit by bit adds up.
func TestReopeningThatFailsTakesNoRoom(t *testing.T) {
	log := storage.LogID{1}
	d := faulty.New()
	s := startWith(t, d, map[string]any{"journal_size": 1 << 20})
	s.must(t, storage.Op{Kind: storage.Create, Log: log})
	s.reopen(t) // the journal has a second file now
	s.must(t, row(log, 1, 200))
	s.stop(t, d)
	before := d.Used()
	d.Limit(before + 100<<10)
	if _, err := s.Reopen(t.Context()); !errors.Is(err, storage.ErrFull) {
		t.Fatalf("with too little room: %v", err)
	}
	if more := d.Used() - before; more > 16<<10 {
		t.Errorf("the attempt has kept %d bytes", more)
	}
	d.Heal()
	s.reopen(t)
}

func TestFullDiskGetsTheReserve(t *testing.T) {
	log := storage.LogID{1}
	d := faulty.New()
	s := startWith(t, d, map[string]any{"journal_size": 1 << 20})
	s.must(t, storage.Op{Kind: storage.Create, Log: log})
	s.must(t, row(log, 1, 500))
	s.must(t, storage.Op{Kind: storage.Drop, Log: log})
	s.reopen(t) // a checkpoint: the files are free now
	before := d.Used()
	s.stop(t, d)
	s.reopen(t)
	if freed := before - d.Used(); freed < 400<<10 {
		t.Errorf("%d bytes were given back", freed)
	}
}

func TestJournalFilesThatFailedDoNotPileUp(t *testing.T) {
	d := faulty.New()
	s := start(t, d)
	for range 10 {
		s.stop(t, d)
		s.reopen(t)
	}
	if files, err := d.List(journalDir); err != nil || len(files) > 2 {
		t.Errorf("%d files, %v", len(files), err)
	}
}
