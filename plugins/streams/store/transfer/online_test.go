package transfer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// openMemory opens a store that writers can keep busy.
func openMemory(t *testing.T, master *seal.Master) *store.Store {
	t.Helper()
	var d memory.Driver
	settings, err := conformance.Settings(t, d.Describe().Options, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(t.Context(), store.Options{Name: "s", Driver: d, Settings: settings, Host: new(conformance.Host), Master: master})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return s
}

// history is what several sessions have written, in one order. Each batch also writes its number into a document, so
// that whatever moment is found can be told.
type history struct {
	mu      sync.Mutex // held while a batch is submitted
	batches [][]storage.Op
	pending sync.WaitGroup
	failed  error
}

var tick = []byte("tick")

// writer is one of the sessions, and the logs that it alone writes to.
type writer struct {
	*history
	session *store.Session
	epoch   uint64
	number  uint64
	base    byte
	logs    [4]struct {
		there bool
		first uint64
		last  uint64
	}
}

// submit hands over the next batch of the history.
func (w *writer) submit(ops ...storage.Op) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := uint64(len(w.batches) + 1)
	ops = append(ops, storage.Op{Kind: storage.Put, Document: storage.Document{
		Key: tick, Value: binary.LittleEndian.AppendUint64(nil, n), Revision: n}})
	w.pending.Add(1)
	batch := &storage.Batch{Epoch: w.epoch, Number: w.number + 1, Durability: storage.Durability(n % 2), Ops: ops}
	for {
		err := w.session.Submit(batch, func(err error) {
			if err != nil {
				w.failed = err
			}
			w.pending.Done()
		})
		if errors.Is(err, storage.ErrBusy) {
			runtime.Gosched()
			continue
		}
		if err != nil {
			w.pending.Done()
			return err
		}
		w.number++
		w.batches = append(w.batches, ops)
		return nil
	}
}

// step makes up something to do: append, and remove by a limit, from either end, in the middle, or the log; and documents.
func (w *writer) step(r *rand.Rand) []storage.Op {
	i := r.IntN(len(w.logs))
	l, id := &w.logs[i], storage.LogID{w.base, byte(i)}
	if !l.there {
		l.there, l.first, l.last = true, 1, 0
		return []storage.Op{{Kind: storage.Create, Log: id, Label: fmt.Sprint("log ", id[:2])}}
	}
	app := storage.Op{Kind: storage.Append, Log: id}
	for range 1 + r.IntN(20) {
		l.last++
		app.Records = append(app.Records, storage.Record{
			Seq: l.last, Time: int64(r.Uint32()), Subject: []byte("orders.new"), Payload: bytes.Repeat([]byte{byte(r.Uint32())}, r.IntN(300)),
		})
	}
	ops := []storage.Op{app}
	switch r.IntN(12) {
	case 0:
		l.there = false
		ops = append(ops, storage.Op{Kind: storage.Drop, Log: id})
	case 1:
		l.last -= min(l.last, uint64(r.IntN(40)))
		ops = append(ops, storage.Op{Kind: storage.TruncateAfter, Log: id, Seq: l.last})
	case 2:
		first := 1 + r.Uint64N(l.last)
		ops = append(ops, storage.Op{Kind: storage.Remove, Log: id, Ranges: []storage.Range{{First: first, Last: first + r.Uint64N(9)}, {First: first + 20, Last: first + 30}}})
	case 3:
		ops = append(ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: fmt.Append(nil, w.base, r.IntN(9))}})
	case 4:
		d := storage.Document{Key: fmt.Append(nil, w.base, r.IntN(9)), Value: make([]byte, r.IntN(200)), Revision: 1 + r.Uint64N(99)}
		ops = append(ops, storage.Op{Kind: storage.Put, Document: d})
	default: // a limit of 400 messages
		if l.last > l.first+400 {
			l.first = l.last - 400
			ops = append(ops, storage.Op{Kind: storage.TruncateBefore, Log: id, Seq: l.first})
		}
	}
	return ops
}

// at is the model after so many batches.
func (h *history) at(t *testing.T, n uint64) *storagetest.Model {
	t.Helper()
	m := storagetest.NewModel()
	for i, ops := range h.batches[:n] {
		if err := m.Apply(&storage.Batch{Ops: ops}, storage.Limits{}); err != nil {
			t.Fatalf("batch %d: %v", i+1, err)
		}
	}
	for _, log := range m.Logs {
		for i := range log.Records {
			log.Records[i].Sum = storage.RecordSum(&log.Records[i])
		}
	}
	for key, d := range m.Documents {
		d.Sum = storage.DocumentSum(&d)
		m.Documents[key] = d
	}
	return m
}

// A backup that is taken while sessions write is of one moment, whatever they do and however slow its target is.
func TestOnlineBackup(t *testing.T) {
	for name, master := range map[string]*seal.Master{"plain": nil, "sealed": key()} {
		t.Run(name, func(t *testing.T) {
			s := openMemory(t, master)
			var h history
			var writing sync.WaitGroup
			over := make(chan struct{})
			for base := range byte(3) {
				session, opening := s.Session()
				w := &writer{history: &h, session: session, epoch: opening.Epoch, base: base + 1}
				r := rand.New(rand.NewPCG(7, uint64(base)))
				writing.Go(func() {
					for {
						select {
						case <-over:
							return
						default:
						}
						if err := w.submit(w.step(r)...); err != nil {
							t.Error(err)
							return
						}
						runtime.Gosched()
					}
				})
			}
			for round := range 4 {
				h.advance(t, 150)
				h.backedUp(t, s, master != nil, round)
			}
			close(over)
			writing.Wait()
			h.pending.Wait()
			if h.failed != nil {
				t.Error(h.failed)
			}
		})
	}
}

// advance waits until so many more batches are submitted.
func (h *history) advance(t *testing.T, n int) {
	h.mu.Lock()
	goal := len(h.batches) + n
	h.mu.Unlock()
	for {
		h.mu.Lock()
		now := len(h.batches)
		h.mu.Unlock()
		if now >= goal || t.Failed() {
			return
		}
		runtime.Gosched()
	}
}

// slow is a target that takes so long that writers go on far beyond the moment of the backup.
type slow struct {
	bytes.Buffer
	pause func()
}

func (s *slow) Write(b []byte) (int, error) {
	s.pause()
	return s.Buffer.Write(b)
}

// backedUp takes a backup, restores it, and compares it with the moment that it says it is of.
func (h *history) backedUp(t *testing.T, s *store.Store, unlabelled bool, round int) {
	t.Helper()
	h.mu.Lock()
	least := len(h.batches)
	h.mu.Unlock()
	snapshot, err := s.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	h.mu.Lock()
	most := len(h.batches)
	h.mu.Unlock()
	to := &slow{pause: func() { h.advance(t, 5*round) }}
	_, err = Backup(t.Context(), snapshot, nil, to, nil)
	snapshot.Release()
	if err != nil {
		t.Fatal(err)
	}
	session, opening := openMemory(t, nil).Session()
	if _, err := Restore(t.Context(), bytes.NewReader(to.Bytes()), Target{session, opening}, false, nil); err != nil {
		t.Fatal(err)
	}
	list, err := session.Documents(t.Context(), tick, append(tick, 0), 1)
	if err != nil || len(list) != 1 {
		t.Fatalf("%d documents tell the moment: %v", len(list), err)
	}
	n := binary.LittleEndian.Uint64(list[0].Value)
	if n < uint64(least)-1 || n > uint64(most)+1 {
		t.Errorf("it is of the moment %d, it was taken between %d and %d", n, least, most)
	}
	h.mu.Lock()
	model, now := h.at(t, n), len(h.batches)
	h.mu.Unlock()
	t.Logf("%d bytes of the moment %d, between %d and %d; %d batches were written when it was over", to.Len(), n, least, most, now)
	if unlabelled {
		for _, log := range model.Logs {
			log.Label = ""
		}
	}
	if err := model.Compare(t.Context(), session); err != nil {
		t.Errorf("the copy differs from the moment %d: %v", n, err)
	}
}

// stuck is a target that never takes anything before its context ends.
type stuck struct{ ctx context.Context }

func (s stuck) Write([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

// Writers do not wait for a target that is stuck, and the store closes without it.
func TestBackupThatIsStuck(t *testing.T) {
	s := openMemory(t, nil)
	session, opening := s.Session()
	w := &writer{history: new(history), session: session, epoch: opening.Epoch, base: 1}
	r := rand.New(rand.NewPCG(1, 2))
	write := func(n int) {
		for range n {
			if err := w.submit(w.step(r)...); err != nil {
				t.Fatal(err)
			}
		}
		w.pending.Wait()
	}
	write(100)
	ctx, cancel := context.WithCancel(t.Context())
	snapshot, err := s.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := Backup(ctx, snapshot, nil, stuck{ctx}, nil)
		ended <- err
	}()
	write(1000)
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("Backup: %v", err)
	}
	write(100)
	snapshot.Release()
	write(100)
	if w.failed != nil {
		t.Error(w.failed)
	}
}

// A snapshot whose context has ended before it was taken holds nobody up.
func TestSnapshotThatIsNotTaken(t *testing.T) {
	s := openMemory(t, nil)
	session, opening := s.Session()
	w := &writer{history: new(history), session: session, epoch: opening.Epoch, base: 1}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if snapshot, err := s.Snapshot(ctx); err == nil { // a driver that is quick needs no context
		snapshot.Release()
	}
	if err := w.submit(w.step(rand.New(rand.NewPCG(1, 2)))...); err != nil {
		t.Fatal(err)
	}
	w.pending.Wait()
	if w.failed != nil {
		t.Error(w.failed)
	}
}

// A snapshot says so when it is asked for what it has let go.
func TestSnapshotIsReadOnce(t *testing.T) {
	s := openMemory(t, nil)
	session, opening := s.Session()
	target := Target{session, opening}
	if err := target.Write(t.Context(), storage.Op{Kind: storage.Create, Log: whole}, storage.Op{Kind: storage.Append, Log: whole, Records: records(1, 9)}); err != nil {
		t.Fatal(err)
	}
	snapshot, err := s.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Release()
	if _, err := Backup(t.Context(), snapshot, nil, io.Discard, nil); err != nil {
		t.Fatal(err)
	}
	var f storage.Frame
	for _, q := range []storage.Query{{}, {From: 9, Reverse: true}, {Seqs: []uint64{9}}} {
		q.Log = whole
		if err := snapshot.Read(t.Context(), &q, &f); !errors.Is(err, storage.ErrMalformed) {
			t.Errorf("%+v: %v", q, err)
		}
	}
	if err := snapshot.Read(t.Context(), &storage.Query{Log: holes}, &f); !errors.Is(err, storage.ErrNoLog) {
		t.Errorf("a log that is not there: %v", err)
	}
}
