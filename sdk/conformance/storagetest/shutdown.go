package storagetest

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
)

// shutdownChecks test closing a store and cancelling a context.
var shutdownChecks = []check{
	{"ends/Close finishes what was taken", (*kit).closeFinishes},
	{"ends/a stopped store closes", (*kit).closesStopped},
	{lateCallbackCheck, (*kit).endsCallbacks},
	{"ends/calls return when the context ends", (*kit).returnsWhenCancelled},
	{leakCheck, (*kit).leavesNothing},
}

// leakCheck counts the goroutines of the process, so it must not run in parallel with other checks.
const leakCheck = "ends/nothing is left behind"

const lateCallbackCheck = "ends/no callback follows Close"

// lateCallbackWait is how long the kit looks for a further callback of a closed store.
const lateCallbackWait = 200 * time.Millisecond

func (k *kit) closeFinishes() {
	s := k.open()
	s.must(create(logA))
	for seq := range uint64(100) {
		s.mustSubmit(storage.Durability(seq%2), add(logA, seq+1))
	}
	taken := s.pending
	store := s.store
	state, err := store.Close(context.Background())
	s.store = nil
	if err != nil {
		k.Fatalf("close: %v", err)
	}
	for _, sub := range taken {
		select {
		case <-sub.done:
			if sub.err != nil {
				k.Fatalf("batch %d: %v", sub.batch.Number, sub.err)
			}
		default:
			k.Fatalf("batch %d was not done when Close returned", sub.batch.Number)
		}
	}
	if err := s.waitAll(); err != nil {
		k.Fatal(err)
	}
	s.checkTotals(state)
	s.callbacks.check(k.TB)
	if !s.persistent() {
		return
	}
	again := k.openSettings(k.TB, s.settings)
	again.model = s.model
	again.verify()
}

// closesStopped closes a stopped store without reopening it.
func (k *kit) closesStopped() {
	s := k.open()
	s.must(create(logA), add(logA, 1))
	if err := s.try(create(logA)); !errors.Is(err, storage.ErrLogExists) {
		k.Fatalf("%v, want: %v", err, storage.ErrLogExists)
	}
	s.restart()
	s.verify()
}

// endsCallbacks closes stores that have queued batches. The host frees what a callback uses when Close returns, so none
// may follow, even if the store has stopped or Close has given up.
func (k *kit) endsCallbacks() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	var closed []*callbackOrder
	for _, c := range []struct {
		name  string
		ctx   context.Context
		first storage.Op
	}{
		{"a running store", context.Background(), put("k", "v", 1)},
		{"a store that refuses a batch", context.Background(), create(logA)},
		{"a store with a context that has ended", ended, put("k", "v", 1)},
	} {
		s := k.open()
		s.must(create(logA))
		s.mustSubmit(storage.Deferred, c.first)
		for seq := range uint64(20) {
			_, _ = s.submit(storage.Deferred, add(logA, seq+1)) // a store that has stopped queues no more
		}
		_, _ = s.store.Close(c.ctx) // other checks test its result
		s.store = nil
		s.callbacks.noteClosed()
		for _, sub := range s.pending {
			select {
			case <-sub.done:
			default:
				k.Fatalf("closing %s: batch %d was not done when Close returned", c.name, sub.batch.Number)
			}
		}
		closed = append(closed, s.callbacks)
	}
	time.Sleep(lateCallbackWait)
	for _, callbacks := range closed {
		callbacks.check(k.TB)
	}
}

// returnsWhenCancelled makes calls with a cancelled context. They need not fail, because a fast driver may ignore the
// context, but they must return and leave the store unchanged.
func (k *kit) returnsWhenCancelled() {
	s := k.open()
	s.fillWithGaps()
	s.must(put("k", "v", 1))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	var frame storage.Frame
	var second storage.Store
	for name, call := range map[string]func() error{
		"Read":      func() error { return s.store.Read(ctx, &storage.Query{Log: logA}, &frame) },
		"Logs":      func() error { _, err := s.store.Logs(ctx, storage.LogID{}, 10); return err },
		"Documents": func() error { _, err := s.store.Documents(ctx, nil, nil, 10); return err },
		"Check":     func() error { _, err := s.store.Check(ctx, nil, 1000); return err },
		"Sync":      func() error { return s.store.Sync(ctx) },
		"Open": func() (err error) {
			settings, err := conformance.Settings(k.TB, k.Driver.Describe().Options, k.Settings(k.TB))
			if err == nil {
				second, _, err = k.Driver.Open(ctx, settings, new(conformance.Host))
			}
			return err
		},
	} {
		returned := make(chan error, 1)
		go func() { returned <- call() }()
		select {
		case err := <-returned:
			if err != nil && !errors.Is(err, context.Canceled) {
				k.Errorf("%s with a context that has ended: %v", name, err)
			}
		case <-time.After(waitTimeout):
			k.Fatalf("%s is still running %v after its context has ended", name, waitTimeout)
		}
	}
	if second != nil {
		_, _ = second.Close(context.Background())
	}
	s.verify()
	s.must(put("k", "w", 2))
	s.verify()
}

// leavesNothing checks that opening and closing leaves no goroutine behind.
func (k *kit) leavesNothing() {
	before := runtime.NumGoroutine()
	for range 3 {
		s := k.open()
		s.must(create(logA), add(logA, 1))
		s.close()
		s.store = nil
	}
	deadline := time.Now().Add(waitTimeout)
	for runtime.NumGoroutine() > before {
		if time.Now().After(deadline) {
			k.Fatalf("%d goroutines before, %d after", before, runtime.NumGoroutine())
		}
		runtime.Gosched()
	}
}
