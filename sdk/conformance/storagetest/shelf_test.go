package storagetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// shelves is a driver whose stores stay on named shelves after Close, and whose every part is as plain as can
// be. It shows that Serial passes the kit, and that the kit passes a store that is right.
type shelves struct {
	mu     *sync.Mutex
	byName map[string]*shelf
	mistake
}

// mistake is what is wrong with a driver; the kit's own tests plant it. The zero mistake is none.
type mistake struct {
	name    string
	takes   storage.Limits                                  // instead of those described
	applies func(s *shelf, b *storage.Batch) error          // instead of the model, with the shelf locked
	reads   func(records []storage.Record) []storage.Record // what comes of an answer
	opens   func(s *shelf, o *storage.Opening)              // what Open and Reopen tell
	closes  func(s *shelf)                                  // what Close does before
	unfit   bool                                            // whoever had the store open goes on

	takesBack bool // Reopen fences a later opening

	shares bool                                // frames point into the store
	omits  bool                                // damaged records are left out
	store  func(s storage.Store) storage.Store // around everything
}

// shelf is what one name keeps.
type shelf struct {
	mu       sync.RWMutex // guards all below
	model    *Model
	previous storage.State
	epoch    uint64
	broken   bool
	damaged  map[storage.LogID]map[uint64]bool
}

var errBroken = errors.New("the shelf is broken")

func newShelves() shelves { return shelves{mu: new(sync.Mutex), byName: make(map[string]*shelf)} }

var (
	shelfName  = option.Text("name").Required().Doc("Name of the shelf.")
	shelfTable = option.NewTable(shelfName)
)

func (d shelves) Describe() storage.Description {
	return storage.Description{
		Name: "shelves", Summary: "maps that outlive their stores", Options: shelfTable, Capabilities: storage.Persistent,
		Limits: storage.Limits{Batch: 1 << 21, Ops: 200, Record: 1<<20 + 100, Subject: 500, Header: 1 << 17, Label: 100, Key: 400, Document: 10_000},
	}
}

func (d shelves) shelf(name string) *shelf {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byName[name] == nil {
		d.byName[name] = &shelf{model: NewModel(), damaged: make(map[storage.LogID]map[uint64]bool)}
	}
	return d.byName[name]
}

func (d shelves) Open(ctx context.Context, settings *option.Settings, _ host.Host) (storage.Store, storage.Opening, error) {
	a := &keeper{shelf: d.shelf(shelfName.Get(settings)), limits: d.Describe().Limits, mistake: d.mistake}
	if d.takes != (storage.Limits{}) {
		a.limits = d.takes
	}
	opening, err := a.Reopen(ctx)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	var store storage.Store = storage.NewSerial(a, opening, a.limits, 1<<20)
	if d.mistake.store != nil {
		store = d.mistake.store(store)
	}
	return store, opening, nil
}

// keeper is the applier of one opening.
type keeper struct {
	shelf  *shelf
	limits storage.Limits
	epoch  uint64
	mistake
}

func (a *keeper) Reopen(context.Context) (storage.Opening, error) {
	a.shelf.mu.Lock()
	defer a.shelf.mu.Unlock()
	if a.shelf.broken {
		return storage.Opening{}, errBroken
	}
	if a.epoch != 0 && a.epoch != a.shelf.epoch && !a.takesBack {
		return storage.Opening{}, storage.ErrFenced
	}
	a.shelf.epoch++
	a.epoch = a.shelf.epoch
	opening := storage.Opening{Epoch: a.epoch, Previous: a.shelf.state(), Class: storage.SurvivesProcess}
	if a.opens != nil {
		a.opens(a.shelf, &opening)
	}
	return opening, nil
}

func (s *shelf) state() storage.State {
	state := s.model.State()
	state.Epoch, state.Number = s.previous.Epoch, s.previous.Number
	return state
}

func (a *keeper) Apply(_ context.Context, batches []*storage.Batch) (int, error) {
	a.shelf.mu.Lock()
	defer a.shelf.mu.Unlock()
	for i, b := range batches {
		if a.shelf.broken {
			return i, errBroken
		}
		if b.Epoch != a.shelf.epoch && !a.unfit {
			return i, storage.ErrFenced
		}
		apply := a.applies
		if apply == nil {
			apply = func(s *shelf, b *storage.Batch) error { return s.model.Apply(b, a.limits) }
		}
		if err := apply(a.shelf, b); err != nil {
			return i, err
		}
		a.shelf.mend(b)
		a.shelf.previous = storage.State{Epoch: b.Epoch, Number: b.Number}
	}
	return len(batches), nil
}

// mend forgets damage that a batch has removed or repaired.
func (s *shelf) mend(b *storage.Batch) {
	for i := range b.Ops {
		op := &b.Ops[i]
		maps.DeleteFunc(s.damaged[op.Log], func(seq uint64, _ bool) bool {
			return slices.ContainsFunc(op.Ranges, func(r storage.Range) bool { return r.Contains(seq) }) ||
				op.Kind == storage.Repair && slices.ContainsFunc(op.Records, func(r storage.Record) bool { return r.Seq == seq })
		})
	}
}

func (a *keeper) Sync(context.Context) error { return nil }

func (a *keeper) Close(context.Context) (storage.State, error) {
	a.shelf.mu.Lock()
	defer a.shelf.mu.Unlock()
	if a.closes != nil {
		a.closes(a.shelf)
	}
	return a.shelf.state(), nil
}

func (a *keeper) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	a.shelf.mu.RLock()
	defer a.shelf.mu.RUnlock()
	f.Reset()
	log := a.shelf.model.Logs[q.Log]
	if log == nil {
		return storage.ErrNoLog
	}
	size := 0
	answer := log.Answer(q)
	if a.reads != nil {
		answer = a.reads(answer)
	}
	for _, r := range answer {
		size += r.Size()
		n := len(f.Records)
		bad := a.shelf.damaged[q.Log][r.Seq]
		switch {
		case bad && a.omits:
			continue
		case bad && n == 0:
			return a.shelf.damage(q.Log, r.Seq)
		case bad, n > 0 && (n == q.MaxRecords || q.MaxBytes > 0 && size > q.MaxBytes):
			f.More, f.Next = true, r.Seq
			if len(q.Seqs) > 0 {
				f.Next = uint64(slices.Index(q.Seqs, r.Seq))
			}
			return nil
		}
		f.Add(&r, q.Fields)
		if a.shares && q.Fields == storage.AllFields {
			f.Records[n] = r
		}
	}
	return nil
}

func (s *shelf) damage(log storage.LogID, seq uint64) *storage.DamageError {
	return &storage.DamageError{Log: log, Range: storage.Range{First: seq, Last: seq}, Where: "shelf", Why: "it was said to be"}
}

func (a *keeper) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	a.shelf.mu.RLock()
	defer a.shelf.mu.RUnlock()
	var list []storage.LogInfo
	for id, log := range a.shelf.model.Logs {
		if bytes.Compare(id[:], from[:]) >= 0 {
			list = append(list, log.Info(id))
		}
	}
	slices.SortFunc(list, func(x, y storage.LogInfo) int { return bytes.Compare(x.ID[:], y.ID[:]) })
	return list[:min(n, len(list))], nil
}

func (a *keeper) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	a.shelf.mu.RLock()
	defer a.shelf.mu.RUnlock()
	var list []storage.Document
	for _, d := range a.shelf.model.Documents {
		if bytes.Compare(d.Key, from) >= 0 && (to == nil || bytes.Compare(d.Key, to) < 0) {
			d.Key, d.Value = bytes.Clone(d.Key), bytes.Clone(d.Value)
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(x, y storage.Document) int { return bytes.Compare(x.Key, y.Key) })
	return list[:min(n, len(list))], nil
}

func (a *keeper) Check(context.Context, []byte, int64) (storage.CheckSlice, error) {
	a.shelf.mu.RLock()
	defer a.shelf.mu.RUnlock()
	var slice storage.CheckSlice
	for log, seqs := range a.shelf.damaged {
		for seq := range seqs {
			slice.Damage = append(slice.Damage, a.shelf.damage(log, seq).Damage)
		}
	}
	return slice, nil
}

var shelfCount atomic.Int64

// suite is that of a driver that keeps what it stores on these shelves.
func (d shelves) suite(driver storage.Driver) Suite {
	nameOf := func(t testing.TB, settings string) string {
		read, err := conformance.Settings(t, shelfTable, settings)
		if err != nil {
			t.Fatal(err)
		}
		return shelfName.Get(read)
	}
	return Suite{
		Driver:   driver,
		Settings: func(testing.TB) string { return fmt.Sprintf(`{"name": "shelf %d"}`, shelfCount.Add(1)) },
		Invalid:  map[string]string{"no name": `{}`},
		Class:    storage.SurvivesProcess,
		Damage: func(t testing.TB, settings string, log storage.LogID, seq uint64) {
			d.shelf(nameOf(t, settings)).damaged[log] = map[uint64]bool{seq: true}
		},
		Break: func(t testing.TB, settings string) (mend func()) {
			s := d.shelf(nameOf(t, settings))
			set := func(broken bool) {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.broken = broken
			}
			set(true)
			return func() { set(false) }
		},
	}
}

func TestSerial(t *testing.T) {
	d := newShelves()
	Run(t, d.suite(d))
}
