package process

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// remoteStore is a store of a fleet.
type remoteStore struct {
	*store
	opened  storage.Opening
	number  uint64
	results chan error
}

func (f *fleet) store(ctx context.Context) *remoteStore {
	f.t.Helper()
	opened, opening, err := f.plugin.Storage.Open(ctx, f.settings("{}"), f.host)
	must(f.t, err)
	f.t.Cleanup(func() { _, _ = opened.Close(context.Background()) })
	return &remoteStore{store: opened.(*store), opened: opening, results: make(chan error, 100)}
}

// submit queues the next batch, with a document of some size.
func (s *remoteStore) submit(size int) error {
	op := storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte("k"), Value: make([]byte, size)}}
	batch := &storage.Batch{Epoch: s.opened.Epoch, Number: s.number + 1, Ops: []storage.Op{op}}
	err := s.Submit(batch, func(err error) { s.results <- err })
	if err == nil {
		s.number++
	}
	return err
}

func (s *remoteStore) apply(size int) error {
	if err := s.submit(size); err != nil {
		return err
	}
	return <-s.results
}

func (s *remoteStore) reopen(ctx context.Context) error {
	opening, err := s.Reopen(ctx)
	if err == nil {
		s.opened.Epoch, s.number = opening.Epoch, 0
	}
	return err
}

// hold keeps the batches unanswered until release is called.
func (f *fleet) hold() (release func()) {
	held := make(chan struct{})
	f.edit(func() { f.held = held })
	return func() { close(held) }
}

func (f *fleet) fail(call frame.Call, err error) { f.edit(func() { f.failures[call] = err }) }

func TestBatchesAreAcceptedOnlyInOrderAndWithinTheBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		s := f.store(t.Context())
		s.writer.budget = 10_000
		wantError(t, s.Submit(&storage.Batch{Epoch: 99, Number: 1}, nil), storage.ErrFenced.Error())
		wantError(t, s.Submit(&storage.Batch{Epoch: s.opened.Epoch, Number: 2}, nil), storage.ErrMalformed.Error())
		must(t, s.apply(20_000)) // one batch always fits
		release := f.hold()
		must(t, s.submit(4000))
		must(t, s.submit(4000))
		wantError(t, s.submit(4000), storage.ErrBusy.Error())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantError(t, s.Sync(ctx), "waiting for the store")
		wantError(t, s.reopen(ctx), "waiting for the store")
		want(t, "nudges", len(f.seen("health")) > 0, true)
		must(t, s.submit(0))

		reopened := make(chan error)
		go func() {
			_, err := s.Reopen(t.Context())
			reopened <- err
		}()
		elapse(0)
		wantError(t, s.submit(0), "it is being reopened")
		release()
		must(t, <-reopened)
		want(t, "results", []error{<-s.results, <-s.results, <-s.results}, "[<nil> <nil> <nil>]")
		wantError(t, s.submit(0), storage.ErrFenced.Error())
	})
}

func TestFailedBatchStopsTheStoreUntilItIsReopened(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		fail  func(f *fleet, release func())
		cause string
	}{
		"refused": {func(_ *fleet, release func()) { release() }, storage.ErrFull.Error()},
		"crashed": {func(f *fleet, _ func()) { f.crash(false) }, "the outcome of pending batches is unknown"},
	} {
		subtest(t, name, func(t *testing.T) {
			ctx := t.Context()
			f := newFleet(t, usual)
			s := f.store(ctx)
			must(t, s.apply(0))
			f.fail(frame.Apply, storage.ErrFull)
			release := f.hold()
			must(t, s.submit(0))
			must(t, s.submit(0))
			elapse(0)
			test.fail(f, release)
			first, second := <-s.results, <-s.results
			wantError(t, first, test.cause)
			want(t, "stopped", []bool{errors.Is(first, storage.ErrStopped), errors.Is(second, storage.ErrStopped)},
				"[false true]")
			wantError(t, s.submit(0), test.cause)
			wantError(t, s.Sync(ctx), test.cause)
			must(t, s.Read(ctx, new(storage.Query), new(storage.Frame)))
			f.edit(func() { f.held, f.failures = nil, map[frame.Call]error{frame.Sync: storage.ErrFull} })
			must(t, s.reopen(ctx))
			must(t, s.apply(0))
			wantError(t, s.Sync(ctx), storage.ErrFull.Error())
			f.fail(frame.Reopen, storage.ErrFenced)
			wantError(t, s.reopen(ctx), storage.ErrFenced.Error())
		})
	}
}

func TestIdleStoreKeepsItsStreamAlive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		s := f.store(t.Context())
		elapse(time.Minute)
		must(t, s.apply(0))
		want(t, "batches in each frame", f.seen("batches"), "[0 0 0 1]")
		want(t, "health checks", len(f.seen("health")), 6)
	})
}

func TestSuccessorOfAStoreGetsItsContextButMustFindItsData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		f.features.BatchBytes = 500
		ctx := storage.WithSpace(t.Context(), storage.Space{Limit: func() int64 { return 7 }})
		s := f.store(readonly.Request(claim.With(ctx, claim.Claim{Role: claim.Server, Key: "key"})))
		want(t, "opening", []any{s.opened.BatchBytes, s.opened.ReadAhead, s.opened.Gauge == nil}, "[500 true true]")
		f.crash(false)
		elapse(time.Second)
		f.store(storage.RequireExisting(t.Context()))
		want(t, "contexts", f.seen("context"), "[false/true/7/key true/true/7/key true/false/0/]")

		f.edit(func() {
			failure := frame.AppendReply(nil, frame.Open, &frame.Reply{Failure: storage.ErrLocked})
			f.refusal = &pluginpb.Opened{Failure: &pluginpb.Failure{Text: "locked"}, Opening: failure}
		})
		_, _, err := f.plugin.Storage.Open(t.Context(), f.settings("{}"), f.host)
		want(t, "locked", errors.Is(err, storage.ErrLocked), true)
	})
}

func TestStoreMovesToAnotherPluginOnlyIfThatFindsTheSameState(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		next, f := newFleet(t, usual), newFleet(t, usual)
		f.state.Records = 3
		s := f.store(ctx)
		adopt := next.plugin.Storage.(*storageDriver).Adopt
		wantError(t, adopt(ctx, nil), "another runtime")
		wantError(t, adopt(ctx, s.store), "found a different store state")
		want(t, "closed in the new plugin", next.seen("close"), "[a]")
		must(t, s.reopen(ctx))
		must(t, s.apply(0))
		next.edit(func() { next.state.Records = 3 })
		must(t, adopt(ctx, s.store))
		want(t, "drivers", []any{f.status()[1], next.status()[1]}, "[0 1]")
		next.crash(false)
		elapse(0)
		must(t, s.reopen(ctx))
		must(t, s.apply(0))
		want(t, "batches", []any{f.seen("batches"), next.seen("batches")}, "[[1] [1]]")
		state, err := s.Close(ctx)
		want(t, "final state", []any{state.Records, err}, "[3 <nil>]")
	})
}

func TestUnreadableStateOfANewPluginIsNotReportedAsDifferentData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		next, f := newFleet(t, usual), newFleet(t, usual)
		f.state.Records = 3
		next.refusal = &pluginpb.Opened{Instance: 1, Opening: frame.AppendReply(nil, frame.Sync, new(frame.Reply))}
		s := f.store(ctx)
		wantError(t, next.plugin.Storage.(*storageDriver).Adopt(ctx, s.store), "got a response to")
		must(t, s.reopen(ctx))
		must(t, s.apply(0))
		want(t, "batches", []any{f.seen("batches"), next.seen("batches")}, "[[1] []]")
	})
}

func TestVolatileStoreIsNotRestartedOnRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, func(in *instance) { in.manifest.Storage.Capabilities = 0 })
		s := f.store(t.Context())
		wantError(t, f.plugin.Restart(t.Context()), "would lose all data")
		want(t, "can be killed", f.plugin.Storage.(*storageDriver).KillHook() != nil, false)
		f.crash(false)
		elapse(time.Second)
		want(t, "contexts", f.seen("context"), "[false/false/0/ false/false/0/]")
		f.crash(true)
		elapse(0)
		_, err := s.Close(t.Context())
		wantError(t, err, errNotClosed.Error())
	})
}

func TestGaugeFollowsThePluginWithoutACallForEachBatch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		f.features.Gauge = true
		s := f.store(t.Context())
		setCrowded := func(crowded bool) { f.edit(func() { f.crowded = crowded }) }
		reads := func(what string, crowded bool, probes int) {
			t.Helper()
			want(t, what, []any{s.opened.Gauge(), len(f.seen("gauge"))}, []any{crowded, probes})
		}
		setCrowded(true)
		reads("at first", true, 1)
		setCrowded(false)
		reads("while it is crowded, each reading is fresh", false, 1)
		setCrowded(true)
		reads("otherwise it is kept", false, 0)
		must(t, s.apply(probeBytes))
		reads("after some bytes, it is renewed in the background", false, 1)
		setCrowded(false)
		reads("renewed", false, 1)
		elapse(probeInterval)
		reads("after some time", false, 1)
		setCrowded(true)
		must(t, s.apply(unprobedBytes))
		reads("after many bytes, writers wait", true, 1)

		release := f.hold()
		must(t, s.submit(1000))
		s.opened.Gauge()
		want(t, "backlog", len(f.seen("gauge 1")), 1) // 1,000 bytes and some overhead
		release()
		f.freeze(true)
		want(t, "wait for a frozen plugin", took(func() { reads("frozen", true, 0) }), probePatience)
		want(t, "next wait", took(func() { reads("frozen", true, 0) }), "0s")
	})
}

func TestNewCredentialsReachThePluginAndItsSuccessors(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		before, between func(*fleet)
		calls           string
	}{
		"running": {calls: "[prepared committed]"},
		"restarted in between": {calls: "[prepared prepared committed]", between: func(f *fleet) {
			f.crash(false)
			elapse(time.Second)
		}},
		"down":   {calls: "[]", before: func(f *fleet) { f.crash(true) }},
		"frozen": {calls: "[]", before: func(f *fleet) { f.freeze(true) }},
		"too late": {calls: "[prepared committed]",
			between: func(f *fleet) { f.fail(frame.CommitCredentials, errGone) }},
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, usual)
			s := f.store(t.Context())
			settings := f.settings(`{"password": "hunter2-secret"}`)
			f.fail(frame.PrepareCredentials, errors.New("hunter2-secret is wrong"))
			_, err := s.ReloadCredentials(t.Context(), settings)
			want(t, "refusal", []bool{hasText(err, "is wrong"), hasText(err, "hunter2")}, "[true false]")
			f.fail(frame.PrepareCredentials, nil)
			f.seen("credentials")
			if test.before != nil {
				test.before(f)
			}
			commit, err := s.ReloadCredentials(t.Context(), settings)
			must(t, err)
			if test.between != nil {
				test.between(f)
			}
			commit()
			want(t, "calls", f.seen("credentials"), test.calls)
			want(t, "logged", f.logged("keeps its old credentials") == 1, name == "too late")
			f.freeze(false)
			f.crash(false)
			elapse(time.Minute)
			want(t, "settings of the successor", f.owner(), `a"password":"hunter2-secret"`)
		})
	}
}

func TestShutdownWaitsForAStoreThatIsDownWithoutItsBackOff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		s := f.store(t.Context())
		await := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			return s.AwaitHealthy(ctx)
		}
		must(t, s.AnnounceShutdown(t.Context()))
		want(t, "wait", took(func() { must(t, await()) }), "0s")
		f.freeze(true)
		wantError(t, await(), errHangs.Error())
		want(t, "state of a frozen plugin", f.status()[0], artefact.Running)
		f.freeze(false)
		f.crash(true)
		elapse(2 * time.Minute)
		wantError(t, await(), "the instance is gone")
		f.edit(func() { f.features.Shutdown = true })
		f.crash(false)
		want(t, "wait", took(func() { must(t, await()) }), lastAttemptsInterval)
		must(t, s.AnnounceShutdown(t.Context()))
		want(t, "announcements", len(f.seen("shutdown")), 1)
	})
}

func TestGaugeIsReadAgainExactlyAtItsLimitsOfBytes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		f.features.Gauge = true
		var backlog atomic.Int64
		s := f.store(storage.WithSpace(t.Context(), storage.Space{Backlog: backlog.Load}))
		reads := func(more int64, crowded bool, probes int) {
			t.Helper()
			backlog.Add(more)
			want(t, "crowded, and probes", []any{s.opened.Gauge(), len(f.seen("gauge"))}, []any{crowded, probes})
		}
		reads(0, false, 1)
		reads(probeBytes-1, false, 0)
		reads(1, false, 1)
		f.edit(func() { f.crowded = true })
		reads(unprobedBytes, true, 1)
		f.edit(func() { f.features.Gauge = false })
		f.crash(false)
		elapse(time.Second)
		reads(0, false, 0) // the successor has no gauge
	})
}

func TestStoreAcceptsNoBatchWhileItCloses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		s := f.store(t.Context())
		release := f.hold()
		must(t, s.submit(0))
		closed := make(chan error)
		go func() {
			_, err := s.Close(t.Context())
			closed <- err
		}()
		elapse(0)
		wantError(t, s.submit(0), storage.ErrStopped.Error())
		release()
		want(t, "results", []error{<-s.results, <-closed}, "[<nil> <nil>]")
	})
}
