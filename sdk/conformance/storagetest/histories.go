package storagetest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
)

// histories plays random histories and compares the store with the model after every step.
// A history that fails is made as short as it can be.
func (k *kit) histories() {
	histories := cmp.Or(k.Histories, 30)
	if raceDetector {
		histories = (histories + 4) / 5
	}
	begun := extent.set(k.TB, histories, cmp.Or(k.Steps, 30))
	defer begun()
	rapid.Check(k.TB, func(t *rapid.T) {
		begun()
		s, _ := k.openFresh(t)
		h := &history{session: s}
		t.Repeat(map[string]func(*rapid.T){
			"":        func(t *rapid.T) { s.t = t; s.verify() },
			"batch":   h.batch,
			"batches": h.batches,
			"refused": h.refused,
			"read":    h.read,
			"sync":    h.sync,
			"reopen":  func(*rapid.T) { s.reopen() },
			"restart": func(*rapid.T) { s.restart() },
			"check": func(t *rapid.T) {
				if found := s.found(1 << uint(rapid.IntRange(4, 20).Draw(t, "budget"))); len(found) > 0 {
					t.Fatalf("check: %+v", found)
				}
			},
		})
		s.t = k.TB
		s.close()
		s.store = nil
	})
}

// extent is how much rapid does. It takes that from flags, which are those of the whole process.
var extent extents

type extents struct {
	sync.Mutex // held from when the flags are set until rapid has read them
	known      bool
	// Whether checks and steps are ours to set: nobody has for the whole run.
	checks, steps bool
}

// set is for one check, which has begun when the function is called that is returned. The length of histories is that of
// the first check in the process.
func (e *extents) set(t testing.TB, histories, steps int) (begun func()) {
	t.Helper()
	e.Lock()
	set := func(name string, value int) {
		if err := flag.Set(name, strconv.Itoa(value)); err != nil {
			t.Error(err)
		}
	}
	if !e.known {
		e.known = true
		e.checks = os.Getenv("RAPID_CHECKS") == ""
		e.steps = os.Getenv("RAPID_STEPS") == ""
		flag.Visit(func(f *flag.Flag) {
			e.checks = e.checks && f.Name != "rapid.checks"
			e.steps = e.steps && f.Name != "rapid.steps"
		})
		if e.steps {
			set("rapid.steps", steps)
		}
	}
	if e.checks {
		set("rapid.checks", histories)
	}
	return sync.OnceFunc(e.Unlock)
}

// history draws what happens next from what the model says there is.
type history struct {
	*session
	version int // so that sequences used again have other bytes
}

var (
	anyLog = rapid.SampledFrom([]storage.LogID{logA, logB, logC, logD})
	anyKey = rapid.SampledFrom([]string{"a", "a\x00", "b", "\xff", "consumer/7"})
)

// near draws a sequence around what a log has.
func (h *history) near(t *rapid.T, log *Log, label string) uint64 {
	if rapid.IntRange(0, 20).Draw(t, "far") == 0 {
		return rapid.SampledFrom([]uint64{0, 1, 1 << 33, 1 << 62, storage.MaxSequence}).Draw(t, label)
	}
	low := uint64(0)
	if len(log.Records) > 0 && log.Records[0].Seq > 2 {
		low = log.Records[0].Seq - 2
	}
	if log.Last > low+60 { // not lost in a huge gap
		low = log.Last - 60
	}
	return rapid.Uint64Range(low, min(log.Last+4, storage.MaxSequence)).Draw(t, label)
}

// op draws an operation that the model takes.
func (h *history) op(t *rapid.T, m *Model) storage.Op {
	id := anyLog.Draw(t, "log")
	log := m.Logs[id]
	kind := rapid.SampledFrom([]storage.OpKind{
		storage.Append, storage.Append, storage.Append, storage.Append, storage.Remove, storage.Remove, storage.TruncateBefore, storage.TruncateAfter,
		storage.Put, storage.Put, storage.Delete, storage.Drop, storage.Accept, storage.Repair,
	}).Draw(t, "kind")
	switch {
	case kind == storage.Put || kind == storage.Delete:
		return h.document(t, m, kind)
	case log == nil:
		return create(id)
	}
	switch kind {
	case storage.Append:
		return h.append(t, id, log)
	case storage.Remove:
		return remove(id, h.ranges(t, log)...)
	case storage.TruncateBefore:
		return before(id, h.near(t, log, "before"))
	case storage.TruncateAfter:
		return after(id, h.near(t, log, "after"))
	case storage.Repair:
		if log.Last > 0 {
			return repair(id, min(max(1, h.near(t, log, "repaired")), log.Last))
		}
	case storage.Drop:
		if rapid.IntRange(0, 3).Draw(t, "really") == 0 {
			return drop(id)
		}
	}
	return accept(id)
}

func (h *history) append(t *rapid.T, id storage.LogID, log *Log) storage.Op {
	h.version++
	if log.Last >= storage.MaxSequence-100 {
		return after(id, log.Last/2) // it is full
	}
	seq := log.Last
	var seqs []uint64
	for _, step := range rapid.SliceOfN(rapid.SampledFrom([]uint64{1, 1, 1, 1, 1, 2, 5, 70, 1 << 33}), 1, 12).Draw(t, "steps") {
		seq += step
		if seq > storage.MaxSequence {
			break
		}
		seqs = append(seqs, seq)
	}
	if len(seqs) == 0 { // the first step would lead beyond the highest sequence
		seqs = []uint64{log.Last + 1}
	}
	op := addVersion(id, h.version, seqs...)
	if size := rapid.SampledFrom([]int{0, 0, 0, 0, 0, 4000, 70_000}).Draw(t, "size"); size > 0 {
		r := &op.Records[len(op.Records)-1]
		r.Payload = make([]byte, size)
		copy(r.Payload, fmt.Sprint(h.version))
		*r = summed(*r)
	}
	return op
}

func (h *history) ranges(t *rapid.T, log *Log) []storage.Range {
	var edges []uint64
	for range 2 * rapid.IntRange(1, 3).Draw(t, "ranges") {
		edges = append(edges, max(1, h.near(t, log, "edge")))
	}
	slices.Sort(edges)
	var ranges []storage.Range
	for i := 0; i < len(edges); i += 2 {
		if n := len(ranges); n == 0 || edges[i] > ranges[n-1].Last {
			ranges = append(ranges, storage.Range{First: edges[i], Last: edges[i+1]})
		}
	}
	return ranges
}

func (h *history) document(t *rapid.T, m *Model, kind storage.OpKind) storage.Op {
	key := anyKey.Draw(t, "key")
	op := del(key)
	if kind == storage.Put {
		value := rapid.SampledFrom([]string{"", "v", "another value", string(make([]byte, 3000))}).Draw(t, "value")
		op = put(key, value, rapid.Uint64Range(1, 9).Draw(t, "revision"))
	}
	if rapid.Bool().Draw(t, "conditional") {
		op = ifRevision(m.Documents[key].Revision, op)
	}
	return op
}

// ops draws a batch that the model takes after what it was told already.
func (h *history) ops(t *rapid.T, m *Model) []storage.Op {
	var ops []storage.Op
	for range rapid.IntRange(1, 5).Draw(t, "operations") {
		op := h.op(t, m)
		if err := m.operate(&op); err != nil {
			t.Fatalf("the kit drew an operation that its model refuses: %v", err)
		}
		ops = append(ops, op)
	}
	return ops
}

func (h *history) durability(t *rapid.T) storage.Durability {
	return storage.Durability(rapid.IntRange(0, 1).Draw(t, "deferred"))
}

// batch submits one batch and waits for it.
func (h *history) batch(t *rapid.T) {
	h.take(h.durability(t), h.ops(t, h.model.Clone())...)
	if err := h.settle(); err != nil {
		t.Fatal(err)
	}
}

// batches submits several before it waits for any.
func (h *history) batches(t *rapid.T) {
	ahead := h.model.Clone()
	for range rapid.IntRange(2, 6).Draw(t, "batches") {
		h.take(h.durability(t), h.ops(t, ahead)...)
	}
	if err := h.settle(); err != nil {
		t.Fatal(err)
	}
}

// refused submits a batch that begins well and is refused, and one behind it.
func (h *history) refused(t *rapid.T) {
	ahead := h.model.Clone()
	ops := h.ops(t, ahead)
	id := anyLog.Draw(t, "log")
	log := ahead.Logs[id]
	key := anyKey.Draw(t, "key")
	switch {
	case rapid.Bool().Draw(t, "document"):
		ops = append(ops, ifRevision(ahead.Documents[key].Revision+1, rapid.SampledFrom([]storage.Op{put(key, "v", 1), del(key)}).Draw(t, "wrong")))
	case log == nil:
		ops = append(ops, rapid.SampledFrom([]storage.Op{drop(id), add(id, 1), remove(id, everything), before(id, 1), after(id, 1), accept(id)}).Draw(t, "on no log"))
	case log.Last > 0:
		ops = append(ops, rapid.SampledFrom([]storage.Op{create(id), add(id, log.Last)}).Draw(t, "wrong"))
	default:
		ops = append(ops, create(id))
	}
	h.take(h.durability(t), ops...)
	// The store may have stopped by now or not.
	_, _ = h.submit(storage.Durable, put("behind", "v", 1))
	if err := h.settle(); err == nil {
		t.Fatal("a batch that must be refused was not")
	}
	h.stopped()
	h.verify()
	h.reopen()
}

// read asks for pages of every shape.
func (h *history) read(t *rapid.T) {
	id := anyLog.Draw(t, "log")
	log := h.model.Logs[id]
	if log == nil {
		return
	}
	q := storage.Query{
		Log: id, From: h.near(t, log, "from"), To: h.near(t, log, "to"), Reverse: rapid.Bool().Draw(t, "reverse"),
		Fields: storage.Fields(rapid.IntRange(0, 7).Draw(t, "fields")), MaxRecords: rapid.IntRange(0, 9).Draw(t, "records"),
		MaxBytes: rapid.SampledFrom([]int{0, 1, 100, 5000}).Draw(t, "bytes"),
	}
	if rapid.Bool().Draw(t, "listed") {
		q.Reverse = false
		for range rapid.IntRange(1, 10).Draw(t, "listed") {
			if seq := h.near(t, log, "sequence"); !slices.Contains(q.Seqs, seq) {
				q.Seqs = append(q.Seqs, seq)
			}
		}
	}
	h.reads(q)
}

func (h *history) sync(t *rapid.T) {
	if err := h.store.Sync(context.Background()); err != nil {
		t.Fatalf("sync: %v", err)
	}
}
