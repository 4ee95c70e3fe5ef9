package file

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

// started is an open store, to which batches are submitted one after the other.
type started struct {
	storage.Store
	opening storage.Opening
	number  uint64
}

func start(t *testing.T, d disk.Disk) *started {
	t.Helper()
	return startWith(t, d, nil)
}

func startWith(t *testing.T, d disk.Disk, more map[string]any) *started {
	t.Helper()
	read, err := conformance.Settings(t, table, settings(t, more))
	if err != nil {
		t.Fatal(err)
	}
	store, opening, err := Driver{Disk: d}.Open(t.Context(), read, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := store.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return &started{store, opening, 0}
}

// must submits a batch and waits until it is durable.
func (s *started) must(t *testing.T, ops ...storage.Op) {
	t.Helper()
	if err := s.submit(ops...); err != nil {
		t.Fatal(err)
	}
}

func (s *started) submit(ops ...storage.Op) error {
	s.number++
	done := make(chan error, 1)
	batch := &storage.Batch{Epoch: s.opening.Epoch, Number: s.number, Ops: ops}
	if err := s.Submit(batch, func(err error) { done <- err }); err != nil {
		return err
	}
	return <-done
}

func (s *started) state(t *testing.T, log storage.LogID) storage.LogState {
	t.Helper()
	infos, err := s.Logs(t.Context(), log, 1)
	if err != nil || len(infos) != 1 {
		t.Fatalf("%v, %v", infos, err)
	}
	return infos[0].LogState
}

func one(log storage.LogID, seq uint64) storage.Op {
	r := storage.Record{Seq: seq, Subject: []byte("a.b"), Payload: []byte("payload")}
	r.Sum = storage.RecordSum(&r)
	return storage.Op{Kind: storage.Append, Log: log, Records: []storage.Record{r}}
}

// After a crash, a batch that is damaged is told from one that never was whole by what was written after it. Both
// are told to the log that had it, until that is accepted.
func TestCutLogs(t *testing.T) {
	log := storage.LogID{1}
	const batches = 5 // the first creates the log
	for _, c := range []struct {
		name         string
		damaged      int64 // the batch
		acknowledged bool
	}{
		{"a batch in the middle", 3, true},
		{"the last batch", batches, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := faulty.New()
			s := start(t, d)
			s.must(t, storage.Op{Kind: storage.Create, Log: log})
			for seq := range uint64(batches - 1) {
				s.must(t, one(log, seq+1))
			}
			crashed := d.Crash(faulty.LoseNothing())
			name := "journal/0000000000000001.journal"
			size := int64(len(d.Bytes(name)))
			// Each batch has a page. Its last bytes are the payload of the record.
			at := c.damaged*journal.Page + journal.HeaderSize
			for at < size && at%journal.Page != 0 && d.Bytes(name)[at] != 'p' {
				at++
			}
			if err := crashed.Flip(name, at, 1); err != nil {
				t.Fatal(err)
			}
			s = start(t, crashed)
			whole := uint64(c.damaged - 1)
			if s.opening.Previous.Number != whole {
				t.Errorf("%d batches are left, want %d", s.opening.Previous.Number, whole)
			}
			if told := len(s.opening.Damage) > 0 && s.opening.Damage[0].Acknowledged; told != c.acknowledged {
				t.Errorf("opened with damage %+v", s.opening.Damage)
			}
			state := s.state(t, log)
			if state.Cut == nil || state.Cut.After != whole-1 || state.Cut.Acknowledged != c.acknowledged {
				t.Fatalf("the log has cut %+v", state.Cut)
			}
			if _, err := s.Reopen(t.Context()); err != nil {
				t.Fatal(err)
			}
			if state := s.state(t, log); state.Cut == nil {
				t.Error("the cut is forgotten before it is accepted")
			}
			s.opening.Epoch++
			s.number = 0
			s.must(t, storage.Op{Kind: storage.Accept, Log: log}, one(log, whole))
			if state := s.state(t, log); state.Cut != nil || state.Last != whole {
				t.Errorf("after it was accepted: %+v", state)
			}
		})
	}
}

// An older copy of the checkpoint is told from the last one by the journal, and what the store does next is in an epoch that neither knows.
// It runs on virtual time, because the store scrubs the older journal a second after its start.
func TestOlderCheckpoint(t *testing.T) { synctest.Test(t, testOlderCheckpoint) }

func testOlderCheckpoint(t *testing.T) {
	log := storage.LogID{1}
	d := faulty.New()
	s := start(t, d)
	s.must(t, storage.Op{Kind: storage.Create, Log: log}, one(log, 1))
	old := d.Crash(faulty.LoseNothing())
	s = start(t, d.Crash(faulty.LoseNothing()))
	s.must(t, one(log, 2))
	latest := s.opening.Epoch
	crashed := s.Store.(*Store).disk.(*faulty.Disk).Crash(faulty.LoseNothing())
	for _, name := range []string{"checkpoint.1", "checkpoint.2"} {
		if err := crashed.Replace(name, old, name); err != nil {
			t.Fatal(err)
		}
	}
	s = start(t, crashed)
	if len(s.opening.Damage) == 0 || !s.opening.Damage[0].Acknowledged {
		t.Errorf("opened with damage %+v", s.opening.Damage)
	}
	if s.opening.Epoch <= latest {
		t.Errorf("epoch %d comes after %d", s.opening.Epoch, latest)
	}
	if cut := s.state(t, log).Cut; cut == nil || !cut.Acknowledged {
		t.Errorf("the log has cut %+v", cut)
	}
}
