package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

var errDisk = errors.New("the disk has gone")

// disk is what the stores of a fake driver keep, and what a test does to them.
type disk struct {
	doing    sync.Mutex // held while batches are done; taken before mu
	mu       sync.Mutex
	model    *storagetest.Model
	previous storage.State
	epoch    uint64

	held    bool // batches wait until release
	waiting []waiting
	stopped error

	fails      error // of the next batch
	applies    bool  // the batch that fails is applied nevertheless
	rollsBack  bool  // the next Reopen finds the state of the last Sync
	synced     *storagetest.Model
	syncedAt   storage.State
	reopens    error // what Reopen says
	unwritable error
	busy       bool
	busyNext   bool          // after the next Reopen
	terse      bool          // what comes after a failure says nothing of the first
	always     error         // of every batch
	deaf       bool          // Sync waits for nothing
	syncing    chan struct{} // closed by the next Sync, which then waits for syncs
	syncs      chan struct{}
	reopened   int
	changed    sync.Cond
}

type waiting struct {
	batch *storage.Batch
	done  func(error)
}

func newDisk() *disk {
	d := &disk{model: storagetest.NewModel(), synced: storagetest.NewModel()}
	d.changed.L = &d.mu
	return d
}

// driver opens the disk.
type driver struct{ disk *disk }

var table = option.NewTable(option.Text("shelf").Doc("Nothing."))

func (d driver) Describe() storage.Description {
	return storage.Description{
		Name: "fake", Options: table, Capabilities: storage.Persistent | storage.Local, Limits: storage.Limits{Record: 1 << 20},
	}
}

func (d driver) Open(ctx context.Context, _ *option.Settings, _ host.Host) (storage.Store, storage.Opening, error) {
	s := &fake{d.disk}
	opening, err := s.Reopen(ctx)
	return s, opening, err
}

// fake is a store on a disk.
type fake struct{ *disk }

func (d *fake) Submit(batch *storage.Batch, done func(error)) error {
	d.mu.Lock()
	switch {
	case d.stopped != nil:
		defer d.mu.Unlock()
		return d.stopped
	case d.busy:
		defer d.mu.Unlock()
		return storage.ErrBusy
	}
	d.waiting = append(d.waiting, waiting{batch, done})
	d.changed.Broadcast()
	held := d.held
	d.mu.Unlock()
	if !held {
		d.release(1)
	}
	return nil
}

// release has the disk do the oldest batches that wait, as many as there are.
func (d *disk) release(n int) {
	d.doing.Lock()
	defer d.doing.Unlock()
	for range n {
		d.mu.Lock()
		if len(d.waiting) == 0 {
			d.mu.Unlock()
			return
		}
		next := d.waiting[0]
		d.waiting = d.waiting[1:]
		err := d.apply(next.batch)
		d.mu.Unlock()
		next.done(err)
	}
}

// hold makes batches wait for release.
func (d *disk) hold(held bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held = held
}

func (d *disk) apply(b *storage.Batch) error {
	if d.stopped != nil {
		return d.stopped
	}
	fails := cmp.Or(d.fails, d.always)
	d.fails = nil
	err := fails
	if fails == nil || d.applies {
		if err = d.model.Apply(b, storage.Limits{}); err == nil {
			d.previous = storage.State{Epoch: b.Epoch, Number: b.Number}
			err = fails
			if err == nil && b.Durability == storage.Durable {
				d.synced, d.syncedAt = d.model.Clone(), d.previous
			}
		}
	}
	if err != nil {
		d.stopped = stoppedBy(err)
		if d.terse {
			d.stopped = storage.ErrStopped
		}
	}
	return err
}

func (d *fake) Sync(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if syncing := d.syncing; syncing != nil {
		d.syncing = nil
		d.mu.Unlock()
		close(syncing)
		<-d.syncs
		d.mu.Lock()
	}
	if d.deaf {
		return ctx.Err()
	}
	for len(d.waiting) > 0 {
		d.mu.Unlock()
		d.release(1)
		d.mu.Lock()
	}
	if d.stopped == nil {
		d.synced, d.syncedAt = d.model.Clone(), d.previous
	}
	return d.stopped
}

func (d *fake) Reopen(context.Context) (storage.Opening, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reopened++
	d.changed.Broadcast()
	if d.reopens != nil {
		return storage.Opening{}, d.reopens
	}
	if d.rollsBack {
		d.rollsBack = false
		d.model, d.previous = d.synced.Clone(), d.syncedAt
	}
	d.synced, d.syncedAt = d.model.Clone(), d.previous // what is told stays
	d.epoch++
	d.stopped = nil
	d.busy, d.busyNext = d.busy || d.busyNext, false
	if d.unwritable != nil {
		d.stopped = stoppedBy(d.unwritable)
	}
	state := d.model.State()
	state.Epoch, state.Number = d.previous.Epoch, d.previous.Number
	return storage.Opening{Epoch: d.epoch, Previous: state, Class: storage.SurvivesPower, Unwritable: d.unwritable}, nil
}

func (d *fake) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	f.Reset()
	log := d.model.Logs[q.Log]
	if log == nil {
		return storage.ErrNoLog
	}
	for i, r := range log.Answer(q) {
		if f.More = i > 0 && i == q.MaxRecords; f.More {
			f.Next = r.Seq
			break
		}
		f.Add(&r, q.Fields)
	}
	return nil
}

func (d *fake) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []storage.LogInfo
	for id, log := range d.model.Logs {
		if bytes.Compare(id[:], from[:]) >= 0 {
			list = append(list, log.Info(id))
		}
	}
	slices.SortFunc(list, func(x, y storage.LogInfo) int { return bytes.Compare(x.ID[:], y.ID[:]) })
	return list[:min(n, len(list))], nil
}

func (d *fake) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []storage.Document
	for _, doc := range d.model.Documents {
		if bytes.Compare(doc.Key, from) >= 0 && (to == nil || bytes.Compare(doc.Key, to) < 0) {
			doc.Key, doc.Value = bytes.Clone(doc.Key), bytes.Clone(doc.Value)
			list = append(list, doc)
		}
	}
	slices.SortFunc(list, func(x, y storage.Document) int { return bytes.Compare(x.Key, y.Key) })
	return list[:min(n, len(list))], nil
}

func (d *fake) Check(context.Context, []byte, int64) (storage.CheckSlice, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return storage.CheckSlice{Bytes: 7}, nil
}

func (d *fake) Close(ctx context.Context) (storage.State, error) {
	return storage.State{}, d.Sync(ctx)
}

// openFake opens a store on a disk, to be closed with the test.
func openFake(t *testing.T, d *disk, o Options) *Store {
	t.Helper()
	settings, err := conformance.Settings(t, table, "{}")
	if err != nil {
		t.Fatal(err)
	}
	o.Name, o.Driver, o.Settings, o.Host = "main", driver{d}, settings, new(conformance.Host)
	s, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, _ = s.Close(ctx) // what becomes of it has been seen
	})
	return s
}

// user is a session with its own log, and what became of its batches.
type user struct {
	*testing.T
	session *Session
	log     storage.LogID
	epoch   uint64
	number  uint64
	mu      sync.Mutex
	answers []error // by number of the batch
	told    sync.Cond
}

func newUser(t *testing.T, s *Store, id byte) *user {
	t.Helper()
	session, opening := s.Session()
	u := &user{T: t, session: session, log: storage.LogID{id}, epoch: opening.Epoch}
	u.told.L = &u.mu
	return u
}

// submit submits operations as the next batch.
func (u *user) submit(d storage.Durability, ops ...storage.Op) error {
	u.Helper()
	for i := range ops {
		ops[i].Log = u.log
	}
	batch := &storage.Batch{Epoch: u.epoch, Number: u.number + 1, Durability: d, Ops: ops}
	err := u.session.Submit(batch, func(err error) {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.answers = append(u.answers, err)
		u.told.Broadcast()
	})
	if err == nil {
		u.number++
	}
	return err
}

// must submits what is taken.
func (u *user) must(ops ...storage.Op) {
	u.Helper()
	if err := u.submit(storage.Durable, ops...); err != nil {
		u.Fatal(err)
	}
}

// answered waits for so many answers, and returns the last.
func (u *user) answered(n int) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for len(u.answers) < n {
		u.told.Wait()
	}
	return u.answers[n-1]
}

// append is an operation that appends one record.
func appends(seq uint64, text string) storage.Op {
	return storage.Op{Kind: storage.Append, Records: []storage.Record{
		{Seq: seq, Time: int64(seq), Subject: []byte("orders.new"), Header: []byte("head"), Payload: []byte(text)},
	}}
}

// texts reads the log.
func (u *user) texts() []string {
	u.Helper()
	var f storage.Frame
	if err := u.session.Read(u.Context(), &storage.Query{Log: u.log, Fields: storage.AllFields}, &f); err != nil {
		u.Fatal(err)
	}
	var all []string
	for _, r := range f.Records {
		if string(r.Subject) != "orders.new" || string(r.Header) != "head" || r.Time != int64(r.Seq) {
			u.Errorf("record %d is not what was written: %+v", r.Seq, r)
		}
		all = append(all, string(r.Payload))
	}
	return all
}
