package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// impatient is a clock on which everything is due at once.
type impatient struct{}

func (impatient) Now() time.Time { return time.Unix(0, 0) }
func (impatient) After(time.Duration) (<-chan time.Time, func()) {
	due := make(chan time.Time, 1)
	due <- time.Time{}
	return due, func() {}
}

// teller is a session in a random history. It writes to a log and a document of its own, and keeps what it was told
// of each batch.
type teller struct {
	session *Session
	log     storage.LogID
	epoch   uint64
	number  uint64
	version int
	ahead   *storagetest.Model // if all that was taken is applied

	mu     sync.Mutex
	told   sync.Cond
	taken  []*told // in this epoch and the one before, since the last settling
	answer int     // how many were told
	known  *storagetest.Model
	wrong  error
}

// told is a batch, and what its submitter was told.
type told struct {
	batch *storage.Batch
	bad   bool // it has to be refused
	err   error
}

// submit hands over operations, which are wrong if bad says so.
func (w *teller) submit(durability storage.Durability, bad bool, ops ...storage.Op) error {
	b := &told{batch: &storage.Batch{Epoch: w.epoch, Number: w.number + 1, Durability: durability, Ops: ops}, bad: bad}
	w.mu.Lock()
	w.taken = append(w.taken, b)
	at := len(w.taken) - 1
	w.mu.Unlock()
	err := w.session.Submit(b.batch, func(err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if at != w.answer {
			w.wrong = fmt.Errorf("batch %d was told as number %d", at, w.answer)
		}
		b.err = err
		w.answer++
		w.told.Broadcast()
	})
	if err != nil {
		w.mu.Lock()
		w.taken = w.taken[:at]
		w.mu.Unlock()
		return err
	}
	w.number++
	return nil
}

// next is what the session does next, if all before is applied.
func (w *teller) next(t *rapid.T) []storage.Op {
	log := w.ahead.Logs[w.log]
	w.version++
	text := fmt.Sprintf("%v %d", w.log, w.version)
	ops := []storage.Op{{Kind: storage.Put, Document: storage.Document{Key: w.log[:1], Value: []byte(text), Revision: uint64(w.version)}}}
	switch kind := rapid.IntRange(0, 9).Draw(t, "kind"); {
	case log == nil:
		ops = append(ops, storage.Op{Kind: storage.Create, Log: w.log})
	case kind == 0:
		ops = append(ops, storage.Op{Kind: storage.TruncateAfter, Log: w.log, Seq: log.Last / 2})
	case kind == 1:
		ops = append(ops, storage.Op{Kind: storage.Remove, Log: w.log, Ranges: []storage.Range{{First: 1 + log.Last/2, Last: 2 + log.Last/2}}})
	case kind == 2:
		ops = append(ops, storage.Op{Kind: storage.Drop, Log: w.log})
	default:
		ops = append(ops, storage.Op{Kind: storage.Append, Log: w.log, Records: []storage.Record{{Seq: log.Last + 1, Payload: []byte(text)}}})
	}
	return ops
}

// step submits a batch, or a wrong one, and follows it in the model.
func (w *teller) step(t *rapid.T) {
	durability := storage.Durability(rapid.IntRange(0, 1).Draw(t, "deferred"))
	var err error
	if bad := rapid.IntRange(0, 9).Draw(t, "bad"); bad > 1 {
		ops := w.next(t)
		if err = w.submit(durability, false, ops...); err == nil {
			if err := w.ahead.Apply(&storage.Batch{Ops: ops}, storage.Limits{}); err != nil {
				t.Fatal(err)
			}
		}
	} else if bad == 1 {
		err = w.submit(durability, true, storage.Op{Kind: storage.Append, Log: storage.LogID{99}, Records: []storage.Record{{Seq: 1}}})
	} else {
		err = w.submit(durability, true, storage.Op{Kind: storage.Remove, Log: w.log})
	}
	if err != nil && !errors.Is(err, storage.ErrBusy) && !errors.Is(err, storage.ErrStopped) {
		t.Fatalf("submit: %v", err)
	}
}

// settled waits until everything taken was told.
func (w *teller) settled(t *rapid.T) {
	timeout := time.AfterFunc(time.Minute, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.wrong = errors.New("batches are not told of after a minute")
		w.told.Broadcast()
	})
	defer timeout.Stop()
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.answer < len(w.taken) && w.wrong == nil {
		w.told.Wait()
	}
	if w.wrong != nil {
		t.Fatal(w.wrong)
	}
}

// candidates are all that the session's part of the store may be after what it was told: what was
// acknowledged as durable is there, and of what came after that any first part may be. A refused batch ends it.
func (w *teller) candidates(t *rapid.T, synced bool) []*storagetest.Model {
	least, failed := 0, false
	for i, b := range w.taken {
		switch {
		case b.err == nil && failed:
			t.Fatalf("batch %d was done after one that failed", i)
		case b.err == nil && b.bad:
			t.Fatalf("batch %d was done, and is wrong", i)
		case b.err == nil && (b.batch.Durability == storage.Durable || synced):
			least = i + 1
		}
		var refused *storage.RefusedError
		if errors.As(b.err, &refused) && !errors.Is(b.err, storage.ErrStopped) && (!b.bad || refused.Number != b.batch.Number) {
			t.Fatalf("batch %d of the session, wrong: %v, is told %v", b.batch.Number, b.bad, b.err)
		}
		failed = failed || b.err != nil
	}
	m := w.known.Clone()
	var all []*storagetest.Model
	for i, b := range w.taken {
		if i >= least {
			all = append(all, m.Clone())
		}
		if m.Apply(b.batch, storage.Limits{}) != nil {
			return all
		}
	}
	return append(all, m)
}

// reads is the session's part of the store.
func (w *teller) reads(t *rapid.T) *storagetest.Model {
	whole, err := storagetest.Contents(context.Background(), w.session)
	if err != nil {
		t.Fatal(err)
	}
	m := storagetest.NewModel()
	if log := whole.Logs[w.log]; log != nil {
		m.Logs[w.log] = log
	}
	if d, ok := whole.Documents[string(w.log[:1])]; ok {
		m.Documents[string(d.Key)] = d
	}
	return m
}

// verify compares the session's part with what it was told, and goes on from there.
func (w *teller) verify(t *rapid.T, synced bool) {
	found := w.reads(t)
	candidates := w.candidates(t, synced)
	if !slices.ContainsFunc(candidates, func(m *storagetest.Model) bool { return m.Difference(found) == nil }) {
		t.Fatalf("session %v is none of the %d that it may be: %v", w.log, len(candidates), candidates[len(candidates)-1].Difference(found))
	}
	w.known, w.ahead, w.taken, w.answer = found, found.Clone(), nil, 0
}

// faults is a store whose disk is not to be relied upon, and its sessions.
type faults struct {
	disk     *disk
	store    *Store
	sessions []*teller
	caused   bool // something has gone wrong since all was calm
	snapshot *Snapshot
	moment   *storagetest.Model // what the snapshot is of
}

// remember compares the last snapshot with what it is of, and takes another.
func (f *faults) remember(t *rapid.T) {
	f.forget(t)
	var err error
	if f.snapshot, err = f.store.Snapshot(context.Background()); err != nil {
		t.Fatal(err)
	}
	if f.moment, err = storagetest.Contents(context.Background(), f.sessions[0].session); err != nil {
		t.Fatal(err)
	}
}

func (f *faults) forget(t *rapid.T) {
	if f.snapshot == nil {
		return
	}
	if err := f.moment.Compare(context.Background(), f.snapshot); err != nil {
		t.Fatalf("the snapshot: %v", err)
	}
	f.snapshot.Release()
	f.snapshot = nil
}

// cause makes something go wrong soon.
func (f *faults) cause(t *rapid.T) {
	d := f.disk
	what := rapid.IntRange(0, 7).Draw(t, "fault")
	f.caused = true
	d.mu.Lock()
	defer d.mu.Unlock()
	switch what {
	case 0:
		d.fails, d.applies = errDisk, true
	case 1:
		d.fails, d.applies = errDisk, false
	case 2:
		d.fails, d.rollsBack = errDisk, true
	case 3:
		d.fails, d.reopens = errDisk, errDisk
	case 4:
		d.fails, d.unwritable = errDisk, errDisk
	case 5:
		d.always = errDisk
	case 6:
		d.busy = true
	case 7:
		d.busyNext, d.fails = true, errDisk
	}
}

// mend makes the disk reliable, and does what waits.
func (f *faults) mend() {
	d := f.disk
	d.mu.Lock()
	d.fails, d.applies, d.rollsBack, d.reopens, d.unwritable, d.always = nil, false, false, nil, nil, nil
	d.busy, d.busyNext, d.held = false, false, false
	n := len(d.waiting)
	d.mu.Unlock()
	d.release(n)
}

// calm mends the disk, waits until all is told, and looks at every session.
func (f *faults) calm(t *rapid.T) {
	f.mend()
	for _, w := range f.sessions {
		w.settled(t)
	}
	for _, w := range f.sessions {
		if !f.caused {
			w.undisturbed(t)
		}
		synced := w.session.Sync(context.Background()) == nil
		opening, err := w.session.Reopen(context.Background())
		if err != nil {
			t.Fatalf("reopening a session of a disk that works: %v", err)
		}
		if opening.Epoch <= w.epoch {
			t.Fatalf("epoch %d after %d", opening.Epoch, w.epoch)
		}
		if opening.Previous.Epoch == w.epoch {
			w.position(t, opening.Previous.Number)
		}
		w.epoch, w.number = opening.Epoch, 0
		if err := w.session.Sync(context.Background()); err != nil {
			t.Fatalf("syncing a disk that works: %v", err)
		}
		w.verify(t, synced)
	}
	f.caused = false
	if rapid.Bool().Draw(t, "snapshot") {
		f.remember(t)
	}
}

// undisturbed checks that a session did not notice what others did wrong.
func (w *teller) undisturbed(t *rapid.T) {
	for _, b := range w.taken {
		if b.bad {
			return
		}
		if b.err != nil {
			t.Fatalf("batch %d of session %v, with which nothing is wrong: %v", b.batch.Number, w.log, b.err)
		}
	}
}

// position checks what a session is told of its last batch.
func (w *teller) position(t *rapid.T, number uint64) {
	for _, b := range w.taken {
		if b.batch.Epoch == w.epoch && b.batch.Number > number && b.err == nil && b.batch.Durability == storage.Durable {
			t.Fatalf("batch %d is durable, the last one is said to be %d", b.batch.Number, number)
		}
	}
}

// Random histories of several sessions over a disk that fails, refuses, forgets what was deferred, is busy and goes
// away: what was acknowledged is there, of the rest the first part, and nobody is refused what another did wrong.
func TestFaults(t *testing.T) {
	proptest.Check(t, func(r *rapid.T) {
		d := newDisk()
		f := &faults{disk: d, store: openFake(t, d, Options{Clock: impatient{}})}
		for n := range byte(3) {
			session, opening := f.store.Session()
			w := &teller{session: session, log: storage.LogID{n + 1}, epoch: opening.Epoch, known: storagetest.NewModel(), ahead: storagetest.NewModel()}
			w.told.L = &w.mu
			f.sessions = append(f.sessions, w)
		}
		r.Repeat(map[string]func(*rapid.T){
			"submit": func(t *rapid.T) {
				for range rapid.IntRange(1, 5).Draw(t, "batches") {
					f.sessions[rapid.IntRange(0, len(f.sessions)-1).Draw(t, "session")].step(t)
				}
			},
			"hold":  func(*rapid.T) { d.hold(true) },
			"fault": f.cause,
			"release": func(t *rapid.T) {
				d.mu.Lock()
				n := len(d.waiting)
				d.mu.Unlock()
				d.release(rapid.IntRange(0, n).Draw(t, "batches"))
			},
			"calm": f.calm,
		})
		f.calm(r)
		f.forget(r)
		if _, err := f.store.Close(context.Background()); err != nil {
			r.Fatal(err)
		}
	})
}
