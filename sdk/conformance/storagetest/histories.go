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

// histories runs random operation sequences, and compares the store with the model after every step. Package rapid
// shrinks a failing sequence.
func (k *kit) histories() {
	histories := cmp.Or(k.Histories, 30)
	if raceDetector {
		histories = (histories + 4) / 5
	}
	unlock := rapidLimits.set(k.TB, histories, cmp.Or(k.Steps, 30))
	defer unlock()
	rapid.Check(k.TB, func(t *rapid.T) {
		unlock()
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
				if found := s.findDamage(1 << uint(rapid.IntRange(4, 20).Draw(t, "budget"))); len(found) > 0 {
					t.Fatalf("check: %+v", found)
				}
			},
		})
		s.t = k.TB
		s.close()
		s.store = nil
	})
}

// rapidLimits sets the number and length of rapid's runs. Rapid reads both from process-wide flags.
var rapidLimits rapidFlags

type rapidFlags struct {
	sync.Mutex // held from when the flags are set until rapid has read them
	known      bool
	// checks and steps are true if the kit may set that flag, because the user has not set it.
	checks, steps bool
}

// set sets the flags for one check and locks them. Call the returned function once rapid has read them. Only the first
// call in the process sets the number of steps and the seed.
func (e *rapidFlags) set(t testing.TB, histories, steps int) (unlock func()) {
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
		if flag.Lookup("rapid.seed").Value.String() == "0" { // a fixed seed repeats a failure without a file
			set("rapid.seed", 1)
			set("rapid.nofailfile", 1)
		}
	}
	if e.checks {
		set("rapid.checks", histories)
	}
	return sync.OnceFunc(e.Unlock)
}

// history draws random operations from the model's current state.
type history struct {
	*session
	version int // gives reused sequences different contents
}

var (
	anyLog = rapid.SampledFrom([]storage.LogID{logA, logB, logC, logD})
	anyKey = rapid.SampledFrom([]string{"a", "a\x00", "b", "\xff", "consumer/7"})
)

// near draws a sequence in or near the log's range.
func (h *history) near(t *rapid.T, log *Log, label string) uint64 {
	if rapid.IntRange(0, 20).Draw(t, "far") == 0 {
		return rapid.SampledFrom([]uint64{0, 1, 1 << 33, 1 << 62, storage.MaxSequence}).Draw(t, label)
	}
	low := uint64(0)
	if len(log.Records) > 0 && log.Records[0].Seq > 2 {
		low = log.Records[0].Seq - 2
	}
	if log.Last > low+60 { // stay near the end if there is a huge gap
		low = log.Last - 60
	}
	return rapid.Uint64Range(low, min(log.Last+4, storage.MaxSequence)).Draw(t, label)
}

// op draws an operation that the model accepts.
func (h *history) op(t *rapid.T, m *Model) storage.Op {
	id := anyLog.Draw(t, "log")
	log := m.Logs[id]
	kind := rapid.SampledFrom([]storage.OpKind{
		storage.Append, storage.Append, storage.Append, storage.Append, storage.Remove, storage.Remove,
		storage.TruncateBefore, storage.TruncateAfter,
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
		return after(id, log.Last/2) // the sequences are almost exhausted
	}
	seq := log.Last
	var seqs []uint64
	stepSizes := rapid.SampledFrom([]uint64{1, 1, 1, 1, 1, 2, 5, 70, 1 << 33})
	for _, step := range rapid.SliceOfN(stepSizes, 1, 12).Draw(t, "steps") {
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

// ops draws a valid batch and applies it to m.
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
	h.mustSubmit(h.durability(t), h.ops(t, h.model.Clone())...)
	if err := h.waitAll(); err != nil {
		t.Fatal(err)
	}
}

// batches submits several batches before it waits for any.
func (h *history) batches(t *rapid.T) {
	ahead := h.model.Clone()
	for range rapid.IntRange(2, 6).Draw(t, "batches") {
		h.mustSubmit(h.durability(t), h.ops(t, ahead)...)
	}
	if err := h.waitAll(); err != nil {
		t.Fatal(err)
	}
}

// refused submits a batch whose last operation must be refused, and another batch after it.
func (h *history) refused(t *rapid.T) {
	ahead := h.model.Clone()
	ops := h.ops(t, ahead)
	id := anyLog.Draw(t, "log")
	log := ahead.Logs[id]
	key := anyKey.Draw(t, "key")
	switch {
	case rapid.Bool().Draw(t, "document"):
		op := rapid.SampledFrom([]storage.Op{put(key, "v", 1), del(key)}).Draw(t, "wrong")
		ops = append(ops, ifRevision(ahead.Documents[key].Revision+1, op))
	case log == nil:
		needLog := []storage.Op{drop(id), add(id, 1), remove(id, everything), before(id, 1), after(id, 1), accept(id)}
		ops = append(ops, rapid.SampledFrom(needLog).Draw(t, "on no log"))
	case log.Last > 0:
		ops = append(ops, rapid.SampledFrom([]storage.Op{create(id), add(id, log.Last)}).Draw(t, "wrong"))
	default:
		ops = append(ops, create(id))
	}
	h.mustSubmit(h.durability(t), ops...)
	// The store may or may not have stopped yet.
	_, _ = h.submit(storage.Durable, put("behind", "v", 1))
	if err := h.waitAll(); err == nil {
		t.Fatal("a batch that must be refused was not")
	}
	h.stopped()
	h.verify()
	h.reopen()
}

// read runs a random query.
func (h *history) read(t *rapid.T) {
	id := anyLog.Draw(t, "log")
	log := h.model.Logs[id]
	if log == nil {
		return
	}
	q := storage.Query{
		Log: id, From: h.near(t, log, "from"), To: h.near(t, log, "to"), Reverse: rapid.Bool().Draw(t, "reverse"),
		Fields:     storage.Fields(rapid.IntRange(0, 7).Draw(t, "fields")),
		MaxRecords: rapid.IntRange(0, 9).Draw(t, "records"),
		MaxBytes:   rapid.SampledFrom([]int{0, 1, 100, 5000}).Draw(t, "bytes"),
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
