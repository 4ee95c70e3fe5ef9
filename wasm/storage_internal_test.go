package wasm

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

func putOf(key string, size int) storage.Op {
	return storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte(key), Value: make([]byte, size)}}
}

// batchesOf returns a batch of each size in bytes.
func batchesOf(sizes ...int) (batches []*storage.Batch) {
	for n, size := range sizes {
		batches = append(batches, &storage.Batch{Number: uint64(n + 1), Ops: []storage.Op{putOf("k", size-1)}})
	}
	return batches
}

func TestBatchesShareACallUpToAMiBAndEachBringsItsFuel(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), `{"limits": {"fuel": 1000}}`)
		s := newPuppetStore(t).open(t.Context(), p)
		s.intercept = allocate
		var calls [][2]int64
		s.fault = func(p puppet, q *frame.Question, _ *frame.Reply) error {
			calls = append(calls, [2]int64{int64(len(q.Batches)), p.fuel() / 1000})
			return nil
		}
		s.store.applier.program.limits.fuel = 1 << 20 // enough for the buffers, and less than a store gets anyway
		applied, err := s.store.applier.Apply(t.Context(), batchesOf(applyBytes-1, 1, 1, applyBytes+1, 1, 1, 1))
		want(t, "result", []any{applied, err}, "[7 <nil>]")
		want(t, "batches and millions of fuel", calls, "[[2 200] [1 100] [1 100] [3 300]]")
		want(t, "the status has the grown memory", p.Status().Memory > 2*applyBytes, true)

		for reported, wanted := range map[int]int{-1: 0, 1: 1, 3: 2, 9: 2} {
			s.fault = func(_ puppet, _ *frame.Question, r *frame.Reply) error {
				r.Applied = reported
				return storage.ErrFull
			}
			applied, err = s.store.applier.Apply(t.Context(), batchesOf(1, 1, 1))
			want(t, "the failed batch", []any{applied, errors.Is(err, storage.ErrFull)}, []any{wanted, true})
		}
		s.fault = nil
	})
}

func TestStoreGetsItsContextAndItsSuccessorMustFindTheData(t *testing.T) {
	t.Parallel()
	for _, capabilities := range []storage.Capability{0, storage.Persistent} {
		subtest(t, fmt.Sprint(capabilities), func(t *testing.T) {
			p, _, _ := loadPuppet(t, storeManifest(capabilities), `{"limits": {"fuel": 9223372036854775807}}`)
			s := newPuppetStore(t)
			s.SetNow(time.Unix(77, 0))
			var last frame.Question
			s.fault = func(_ puppet, q *frame.Question, _ *frame.Reply) error {
				last = *q
				return nil
			}
			limit := int64(7)
			ctx := storage.WithSpace(t.Context(), storage.Space{Limit: func() int64 { return limit }, MaxWaste: 5})
			s.open(readonly.Request(claim.With(ctx, claim.Claim{Role: claim.Server, Key: "key"})), p)
			c := last.Context
			want(t, "context", []any{c.Existing, c.Limit, c.MaxWaste, c.ReadOnly, c.Claim.Key}, "[false 7 5 true key]")
			want(t, "status", []any{p.Status().Instances, p.Status().Memory}, []any{1, 17 * pageSize})
			want(t, "notes of a capacity", s.logged("The store is in its module's memory") == 1, capabilities == 0)
			limit = 8
			_, err := s.store.applier.Apply(t.Context(), batchesOf(1, 1))
			want(t, "a later call", []any{last.Context.Limit, last.Now.Unix(), err}, "[8 77 <nil>]")
			s.reopen()
			want(t, "a running instance reopens", last.Call, frame.Reopen)

			s.fault = func(puppet, *frame.Question, *frame.Reply) error { return errTrap }
			wantError(t, s.store.applier.Sync(t.Context()), "trapped")
			p.Storage.(*storageDriver).KillHook()() // it has no instance
			_, _, err = p.Storage.Open(t.Context(), settingsOf(t, puppetOptions, "{}"), s.stage)
			wantError(t, err, "trapped")
			s.fault = nil
			_, err = s.store.Reopen(t.Context())
			want(t, "recovered", []bool{err == nil, p.Status().State == artefact.Running},
				[]bool{capabilities != 0, capabilities != 0})
			_, _ = s.store.Close(t.Context())
			want(t, "state after Close", p.Status().State, artefact.Idle)
			s.seen()
			if capabilities != 0 {
				want(t, "a restart finds no store", []any{p.Restart(t.Context()), s.seen()}, "[<nil> []]")
			}
		})
	}
}

func TestDocumentsAreListedInPages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), "{}")
		s := newPuppetStore(t).open(t.Context(), p)
		var counts []int64
		s.fault = func(_ puppet, q *frame.Question, r *frame.Reply) error {
			counts = append(counts, q.Count)
			for n := range 40 {
				key := fmt.Sprintf("%02d", n)
				if key >= string(q.From) && (!q.Bounded || key < string(q.To)) && len(r.Documents) < int(q.Count) {
					r.Documents = append(r.Documents, storage.Document{Key: []byte(key), Value: []byte("v" + key)})
				}
			}
			return nil
		}
		for _, test := range []struct {
			to       []byte
			n, found int
			counts   string
		}{
			{nil, 100, 40, "[16 16 16]"}, {nil, 32, 32, "[16 16]"}, {nil, 20, 20, "[16 4]"},
			{[]byte("16"), 100, 16, "[16 16]"}, {[]byte{}, 100, 0, "[16]"},
		} {
			counts = nil
			documents, err := s.store.Documents(t.Context(), nil, test.to, test.n)
			want(t, "result and calls", []any{len(documents), err, counts}, []any{test.found, nil, test.counts})
			for n, d := range documents {
				want(t, "document", string(d.Key)+string(d.Value), fmt.Sprintf("%02dv%02[1]d", n))
			}
		}
	})
}

func TestResultsOfAStoreOutliveItsNextCall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), "{}")
		s := newPuppetStore(t)
		s.fault = func(_ puppet, _ *frame.Question, r *frame.Reply) error {
			r.Opening.Damage = []storage.Damage{{Key: []byte("damaged")}}
			r.Slice = storage.CheckSlice{Cursor: []byte("cursor"), Damage: r.Opening.Damage}
			return nil
		}
		overwrite := func() { clear(s.store.applier.instance.memoryAt(puppetResponse, 1000)) }
		s.open(t.Context(), p)
		overwrite()
		reopened, err := s.store.Reopen(t.Context())
		must(t, err)
		overwrite()
		checked, err := s.store.Check(t.Context(), nil, 1)
		must(t, err)
		overwrite()
		want(t, "results", fmt.Sprintf("%s %s %s %s", s.opened.Damage[0].Key, reopened.Damage[0].Key,
			checked.Damage[0].Key, checked.Cursor), "damaged damaged damaged cursor")
	})
}

func TestGuestsGaugeCountsBatchesUntilTheyAreDoneOrRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), "{}")
		s := newPuppetStore(t).open(t.Context(), p)
		var during int64
		s.fault = func(puppet, *frame.Question, *frame.Reply) error {
			during = s.store.backlog()
			return nil
		}
		document := putOf("k", 99)
		document.Document.Revision = 1
		records := storage.Op{Kind: storage.Append, Records: []storage.Record{{Seq: 1, Payload: make([]byte, 10)}}}
		must(t, s.apply(storage.Op{Kind: storage.Create, Label: "label"}, records, document))
		want(t, "backlog", []int64{during, s.store.backlog()}, []int64{115 + 3*itemOverhead, 0})
		s.number++
		wantError(t, s.apply(document), storage.ErrMalformed.Error())
		want(t, "backlog after a refusal", s.store.backlog(), 0)
	})
}

func TestStoreInMemoryCountsAllItsLogsAndKeepsItsEstimateIfThatFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const capacity, logs = 256 << 10, recountPage + 10
		p, _, _ := loadPuppet(t, storeManifest(0), fmt.Sprintf(`{"limits": {"memory": %d}}`, 17*pageSize+4*capacity))
		var backlog int64
		s := newPuppetStore(t).open(storage.WithSpace(t.Context(),
			storage.Space{Backlog: func() int64 { return backlog }}), p)
		apply := func(ops ...storage.Op) error {
			_, err := s.store.applier.Apply(t.Context(), []*storage.Batch{{Ops: ops}})
			return err
		}
		// isCrowdedFrom checks the estimate: the gauge turns when the backlog fills the rest.
		isCrowdedFrom := func(what string, used int64) {
			t.Helper()
			backlog = capacity - used
			full := s.opened.Gauge()
			backlog--
			want(t, what, []bool{full, s.opened.Gauge()}, "[true false]")
		}
		must(t, apply(putOf("a", 99), putOf("b", 999), putOf("b", 199)))
		const documents = 300 + 2*itemOverhead
		isCrowdedFrom("documents", documents)
		must(t, apply(storage.Op{Kind: storage.Append, Records: make([]storage.Record, 400)}))
		must(t, apply(storage.Op{Kind: storage.TruncateBefore}))
		s.fault = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("no answer") }
		isCrowdedFrom("after a failed count", documents+400*itemOverhead)
		s.fault = func(_ puppet, q *frame.Question, r *frame.Reply) error {
			r.Logs = nil
			for n := int(q.Log[0])<<8 | int(q.Log[1]); n < logs && len(r.Logs) < int(q.Count); n++ {
				id := storage.LogID{byte(n >> 8), byte(n)}
				for k := 2; k < len(id); k++ {
					id[k] = 0xff
				}
				r.Logs = append(r.Logs, storage.LogInfo{ID: id, Label: "log"})
			}
			return nil
		}
		const used = documents + logs*(itemOverhead+3)
		isCrowdedFrom("after a count", used)
		s.fault = nil

		must(t, apply(putOf("c", capacity+capacity/4-used-itemOverhead-1)))
		must(t, apply(storage.Op{Kind: storage.Create})) // the last one that fits
		wantError(t, apply(storage.Op{Kind: storage.Create}, putOf("d", 1)), errOverfull.Error())
		s.seen()
		batches := append(batchesOf(1, 1), &storage.Batch{Ops: []storage.Op{{Kind: storage.Create}}})
		applied, err := s.store.applier.Apply(t.Context(), batches)
		want(t, "a definition behind markers", []any{applied, errors.Is(err, storage.ErrFull)}, "[2 true]")
	})
}

func TestReplacedModuleKeepsTheCountersAndFreesItsCode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		manifest, payer := storeManifest(storage.Persistent), newTenant(64<<20)
		p, path, _ := loadPuppet(t, manifest, `{"grants": {"metrics": true}}`)
		s := newPuppetStore(t)
		s.fault = func(p puppet, q *frame.Question, _ *frame.Reply) error {
			if q.Call == frame.Open {
				p.program.figures.add([]byte("opened"), 1)
			}
			return nil
		}
		s.open(t.Context(), p)
		restart := func() int64 {
			writePuppet(t, path, manifest)
			must(t, p.Restart(payer.context(t)))
			return payer.used()
		}
		one := restart()
		want(t, "only the latest code is charged", []bool{one > 0, restart() < one*3/2}, "[true true]")
		want(t, "figures", p.Status().Figures, "map[opened:3]")
		next, _, _ := loadPuppet(t, manifest, "{}")
		must(t, next.Storage.(*storageDriver).Adopt(t.Context(), s.store))
		want(t, "charge after a reload", payer.used(), 0)
		s.seen()
		want(t, "the old plugin has no store", []any{p.Restart(t.Context()), s.seen()}, "[<nil> []]")
		must(t, next.Restart(payer.context(t)))
		_, err := s.store.Close(t.Context())
		want(t, "charge after Close", []any{payer.used(), err}, "[0 <nil>]")
		s.seen()
		want(t, "the new plugin has no store", []any{next.Restart(t.Context()), s.seen()}, "[<nil> []]")
	})
}

func TestOnlyCommittedCredentialsReachANewModuleButAllStaySecret(t *testing.T) {
	bubble(t, func(t *testing.T) {
		settings := fmt.Sprintf(`{"grants": {"files": %q}}`, t.TempDir())
		p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), settings)
		s := newPuppetStore(t).open(t.Context(), p)
		disk := &diskspace.Gauge{Paths: []string{t.TempDir()}}
		want(t, "the host watches the folder", s.opened.Gauge != nil, disk.Works())
		commit, err := s.store.ReloadCredentials(t.Context(), settingsOf(t, puppetOptions, withPassword))
		must(t, err)
		commit()
		s.fault = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("not hunter2-secret") }
		other := settingsOf(t, puppetOptions, `{"password": "other-secret"}`)
		_, refusal := s.store.ReloadCredentials(t.Context(), other)
		for _, err := range []error{refusal, s.store.applier.Sync(t.Context())} {
			wantError(t, err, "not ")
			want(t, "the error shows the secret", strings.Contains(err.Error(), "hunter2"), false)
		}
		s.fault = nil
		next, _, _ := loadPuppet(t, storeManifest(storage.Persistent), settings)
		must(t, next.Storage.(*storageDriver).Adopt(t.Context(), s.store))
		calls := s.seen()
		want(t, "last call", calls[len(calls)-1], frame.Open.String()+`"password":"hunter2-secret"`)
	})
}
