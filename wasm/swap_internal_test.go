package wasm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

func storeManifest(capabilities storage.Capability) artefact.Manifest {
	return artefact.Manifest{Storage: &storage.Description{Name: "puppet", Capabilities: capabilities,
		Options: puppetOptions}}
}

// puppetStore is an open store whose guest is a puppet. It stores nothing but its count of records.
type puppetStore struct {
	*stage
	t      *testing.T
	store  *store
	opened storage.Opening
	number uint64

	// These belong to the guest.
	epoch, records uint64
	features       frame.StoreFeatures
	crowded        bool
	module         int                                                     // of the last call
	fault          func(p puppet, q *frame.Question, r *frame.Reply) error // may be nil
}

func newPuppetStore(t *testing.T) *puppetStore {
	s := &puppetStore{stage: newStage(), t: t}
	s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
		s.module = p.module
		switch q.Call {
		case frame.Open, frame.Reopen:
			s.epoch++
			r.Opening, r.Features = storage.Opening{Epoch: s.epoch,
				Previous: storage.State{Records: s.records}}, s.features
		case frame.Apply:
			r.Applied = len(q.Batches)
		case frame.Logs:
			r.Logs = []storage.LogInfo{{Count: s.records, Bytes: 1000 * s.records}}
		}
		r.State.Records, r.Crowded = s.records, s.crowded
		s.note("%v%s", q.Call, strings.Trim(strings.Join(strings.Fields(string(q.Settings)), ""), "{}"))
		if s.fault != nil {
			return s.fault(p, q, r)
		}
		return nil
	}
	return s
}

func (s *puppetStore) open(ctx context.Context, p *artefact.Plugin) *puppetStore {
	s.t.Helper()
	opened, opening, err := p.Storage.Open(ctx, settingsOf(s.t, puppetOptions, "{}"), s.stage)
	must(s.t, err)
	s.store, s.opened = opened.(*store), opening
	s.t.Cleanup(func() {
		_, _ = opened.Close(context.Background())
		want(s.t, "instances after Close", p.Status().Instances, 0)
	})
	s.seen()
	return s
}

func (s *puppetStore) apply(ops ...storage.Op) error {
	if len(ops) == 0 {
		ops = []storage.Op{{Kind: storage.Delete, Document: storage.Document{Key: []byte("none")}}}
	}
	done := make(chan error, 1)
	batch := &storage.Batch{Epoch: s.opened.Epoch, Number: s.number + 1, Ops: ops}
	if err := s.store.Submit(batch, func(err error) { done <- err }); err != nil {
		return err
	}
	s.number++
	return <-done
}

func (s *puppetStore) reopen() {
	s.t.Helper()
	opening, err := s.store.Reopen(s.t.Context())
	must(s.t, err)
	s.opened.Epoch, s.number = opening.Epoch, 0
}

func TestStoreGoesToANewModuleOnlyIfThatContinuesIt(t *testing.T) {
	t.Parallel()
	at := func(call frame.Call, change func(*frame.Reply) error) func(*frame.Question, *frame.Reply) error {
		return func(q *frame.Question, r *frame.Reply) error {
			if q.Call != call {
				return nil
			}
			return change(r)
		}
	}
	fails := func(*frame.Reply) error { return errors.New("disk error") }
	for name, test := range map[string]struct {
		old, next func(*frame.Question, *frame.Reply) error // the faults of each module
		err       string
	}{
		"same state":     {},
		"does not open":  {next: at(frame.Open, fails), err: "disk error"},
		"does not sync":  {old: at(frame.Sync, fails), err: "disk error"},
		"does not close": {old: at(frame.Close, fails), err: "disk error"},
		"another state": {err: "different store state", next: at(frame.Open, func(r *frame.Reply) error {
			r.Opening.Previous.Records++
			return nil
		})},
		"cannot write": {err: "no room", next: at(frame.Open, func(r *frame.Reply) error {
			r.Opening.Unwritable = errors.New("no room")
			return nil
		})},
	} {
		for _, way := range []string{"restart", "reload"} {
			subtest(t, name+"/"+way, func(t *testing.T) {
				manifest := storeManifest(storage.Persistent)
				p, path, old := loadPuppet(t, manifest, "{}")
				s := newPuppetStore(t).open(t.Context(), p)
				s.records = 3
				s.fault = func(guest puppet, q *frame.Question, r *frame.Reply) error {
					want(t, "must exist", q.Context.Existing, q.Call == frame.Open)
					if fault := map[bool]func(*frame.Question, *frame.Reply) error{
						true: test.old, false: test.next,
					}[guest.module == old]; fault != nil {
						return fault(q, r)
					}
					return nil
				}
				serving := p
				if way == "restart" {
					writePuppet(t, path, manifest)
					wantError(t, p.Restart(t.Context()), test.err)
				} else {
					next, _, _ := loadPuppet(t, manifest, "{}")
					wantError(t, next.Storage.(*storageDriver).Adopt(t.Context(), s.store), test.err)
					if test.err == "" {
						serving = next
					}
					want(t, "open drivers",
						[]bool{p.Status().State == artefact.Running, next.Status().State == artefact.Running},
						[]bool{serving == p, serving == next})
				}
				if name != "does not sync" {
					wantError(t, s.apply(), "its module was replaced")
					s.reopen()
				}
				must(t, s.apply())
				want(t, "has the new module", s.module != old, test.err == "")
				want(t, "instances", serving.Status().Instances, 1)

				serving.Storage.(*storageDriver).KillHook()()
				wantError(t, s.apply(), storage.ErrStopped.Error())
				s.reopen()
				must(t, s.apply())
				want(t, "has the new module after a kill", s.module != old, test.err == "")
			})
		}
	}
}

func TestStoreDoesNotGoToAnotherKindOfModule(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		p, path, _ := loadPuppet(t, storeManifest(storage.Persistent), "{}")
		s := newPuppetStore(t).open(ctx, p)
		for _, change := range []func(*artefact.Manifest){
			func(m *artefact.Manifest) { *m = authManifest(0) },
			func(m *artefact.Manifest) { m.Storage.Name = "other" },
			func(m *artefact.Manifest) { m.Storage.Capabilities |= storage.Local },
			func(m *artefact.Manifest) { m.Storage.Limits.Batch = 1 << 20 },
		} {
			manifest := storeManifest(storage.Persistent)
			change(&manifest)
			writePuppet(t, path, manifest)
			wantError(t, p.Restart(ctx), errOtherStore.Error())
		}
		elsewhere, _, _ := loadPuppet(t, storeManifest(storage.Persistent),
			fmt.Sprintf(`{"grants": {"files": %q}}`, t.TempDir()))
		wantError(t, elsewhere.Storage.(*storageDriver).Adopt(ctx, s.store), "another granted folder")
		wantError(t, elsewhere.Storage.(*storageDriver).Adopt(ctx, nil), "another runtime")
		want(t, "calls of the store", s.seen(), "[]")
		must(t, s.apply())
	})
}

func TestOptionalCallsReachOnlyAStoreThatAsksForThem(t *testing.T) {
	t.Parallel()
	for name, asks := range map[string]bool{"asks": true, "does not": false} {
		subtest(t, name, func(t *testing.T) {
			p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), "{}")
			s := newPuppetStore(t)
			s.features = frame.StoreFeatures{Gauge: asks, Shutdown: asks, BatchBytes: 500}
			s.open(t.Context(), p)
			want(t, "batch bytes", s.opened.BatchBytes, 500)
			must(t, s.store.AnnounceShutdown(t.Context()))
			want(t, "told of the shutdown", len(s.seen()) == 1, asks)
			want(t, "has a gauge", s.opened.Gauge != nil, asks)
			want(t, "crowded", s.opened.Gauge.Crowded(), false)
			s.crowded = true
			want(t, "crowded", s.opened.Gauge.Crowded(), asks)
			s.fault = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("no answer") }
			want(t, "crowded after a failure", s.opened.Gauge.Crowded(), false)
		})
	}
}

func TestNewCredentialsReachTheStoreAndItsNextInstance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), "{}")
		s := newPuppetStore(t).open(t.Context(), p)
		settings := settingsOf(t, puppetOptions, withPassword)
		const sent = `"password":"hunter2-secret"`
		s.fault = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("hunter2-secret is wrong") }
		_, err := s.store.ReloadCredentials(t.Context(), settings)
		wantError(t, err, "is wrong")
		want(t, "the error shows the secret", strings.Contains(err.Error(), "hunter2"), false)
		refuse := s.fault
		s.fault = nil
		s.seen()
		commit, err := s.store.ReloadCredentials(t.Context(), settings)
		must(t, err)
		s.fault = refuse
		commit()
		want(t, "calls", s.seen(), []any{frame.PrepareCredentials.String() + sent, frame.CommitCredentials})
		want(t, "log", []int{s.logged("keeps its old credentials"), s.logged("hunter2")}, "[1 0]")

		s.fault = nil
		p.Storage.(*storageDriver).KillHook()()
		commit, err = s.store.ReloadCredentials(t.Context(), settings)
		must(t, err)
		commit()
		s.reopen()
		want(t, "calls after a kill", s.seen(), []string{frame.Open.String() + sent})
	})
}

func TestStoreInMemoryIsCrowdedByWhatItHoldsNow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, storeManifest(0), fmt.Sprintf(`{"limits": {"memory": %d}}`, 17*pageSize+4*64<<10))
		var backlog int64
		s := newPuppetStore(t).open(storage.WithSpace(t.Context(),
			storage.Space{Backlog: func() int64 { return backlog }}), p)
		want(t, "batch bytes", s.opened.BatchBytes, 2048) // of a capacity of 64 KiB
		add := func(n int) {
			t.Helper()
			op := storage.Op{Kind: storage.Append}
			for range n {
				s.records++
				op.Records = append(op.Records, storage.Record{Seq: s.records, Payload: make([]byte, 1000)})
			}
			must(t, s.apply(op))
		}
		put := func(size int) storage.Op {
			return storage.Op{Kind: storage.Put,
				Document: storage.Document{Key: []byte("k"), Value: make([]byte, size), Revision: 1}}
		}
		crowded := func(what string, crowded bool, recounts int) {
			t.Helper()
			got := s.opened.Gauge()
			calls := slices.DeleteFunc(s.seen(), func(call string) bool { return call != frame.Logs.String() })
			want(t, what, []any{got, len(calls)}, []any{crowded, recounts})
		}
		truncate := storage.Op{Kind: storage.TruncateBefore, Seq: 2}
		add(40)
		crowded("below the capacity", false, 0)
		backlog = 10 << 10
		crowded("with a backlog", true, 0)
		backlog = 0
		must(t, s.apply(put(10<<10), put(10<<10)))
		crowded("with a document", true, 0)
		must(t, s.apply(storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte("k")}}))
		crowded("without it", false, 0)
		want(t, "errors within a minute", s.logged("nearly full"), 1)
		elapse(time.Minute)
		add(20)
		must(t, s.apply(truncate))
		crowded("after a removal of nothing", true, 1)
		crowded("again", true, 0)
		want(t, "errors", s.logged("nearly full"), 2)

		must(t, s.apply(put(bookkeepingBytes)))
		must(t, s.apply(put(1000), truncate))
		for _, definition := range []storage.Op{put(1000), {Kind: storage.Create}} {
			wantError(t, s.apply(definition), errOverfull.Error())
			s.reopen()
		}
		crowded("after another removal of nothing", true, 1)
		s.records = 10
		must(t, s.apply(truncate))
		must(t, s.apply(storage.Op{Kind: storage.Create}))
		crowded("after a removal", false, 1)
		wantError(t, p.Restart(t.Context()), errVolatile.Error())

		s.fault = func(puppet, *frame.Question, *frame.Reply) error { return errTrap }
		wantError(t, s.apply(), storage.ErrStopped.Error())
		want(t, "status", []any{p.Status().State, p.Status().Restarts, p.Status().Instances},
			[]any{artefact.Failing, 1, 0})
		_, err := s.store.Reopen(t.Context())
		wantError(t, err, "in-memory data is lost")
	})
}

func TestStoreThatAppliesTooFewBatchesFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, storeManifest(storage.Persistent), "{}")
		s := newPuppetStore(t).open(t.Context(), p)
		s.fault = func(_ puppet, _ *frame.Question, r *frame.Reply) error {
			r.Applied = 0
			return nil
		}
		wantError(t, s.apply(), "0 of 1 batches were applied")
		wantError(t, s.apply(), storage.ErrStopped.Error())
		want(t, "backlog", s.store.backlog(), 0)
	})
}
