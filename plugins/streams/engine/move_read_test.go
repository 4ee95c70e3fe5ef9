package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// slowReads is stores in which a read waits if its context has a channel for that. The channel brings its error.
type slowReads struct{ *catalogued }

type slowReadKey struct{}

func (s slowReads) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := s.catalogued.Open(ctx, name)
	session.Store = slowReadStore{session.Store}
	return session, err
}

type slowReadStore struct{ storage.Store }

func (s slowReadStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if result, ok := ctx.Value(slowReadKey{}).(chan error); ok {
		if err := <-result; err != nil {
			return err
		}
	}
	return s.Store.Read(ctx, q, f)
}

func TestSlowReadHoldsUpNeitherAMoveNorPublishers(t *testing.T) {
	t.Parallel()
	for name, outcome := range map[string]error{"it succeeds": nil, "it fails": errCutOff} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testSlowReadDuringAMove(t, outcome) })
		})
	}
}

func testSlowReadDuringAMove(t *testing.T, outcome error) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, stores, f := t.Context(), newCatalogued(t), newFrontend()
	defer stores.Close()
	e, err := engine.Open(ctx, engine.Options{Stores: slowReads{stores}})
	check(err)
	defer func() { check(e.Close(ctx)) }()
	s, err := e.Create(ctx, engine.Name{Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
	check(err)
	f.publish(t, s, "a", "before")

	var frame storage.Frame
	result, read := make(chan error), make(chan error, 1)
	go func() {
		_, err := s.Get(context.WithValue(ctx, slowReadKey{}, result), &engine.Lookup{Seq: 1}, &frame)
		read <- err
	}()
	synctest.Wait()
	check(s.Update(ctx, engine.Settings{Store: "other"}, nil))
	synctest.Wait()
	f.publish(t, s, "a", "after")
	if store, logs := s.Settings().Store, stores.logs(t); store != "other" || logs["main"] == 0 {
		t.Errorf("during the read, the stream is in %q, and the logs are %v", store, logs)
	}

	result <- outcome
	close(result)
	check(<-read)
	if got := string(frame.Records[0].Payload); got != "before" {
		t.Errorf("read %q", got)
	}
	synctest.Wait()
	if logs := stores.logs(t); logs["main"] != 0 {
		t.Errorf("after the read, the logs are %v", logs)
	}
}

// uploading is stores of which "main" has an upload gate. While away is set, its reads wait for back.
type uploading struct {
	*catalogued
	storage.Remote
	gate storage.UploadGate
	away atomic.Bool
	back chan struct{}
}

func (u *uploading) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := u.catalogued.Open(ctx, name)
	if name == "main" {
		session.Store = uploadingStore{session.Store, u}
		session.Opening.Remote = u
	}
	return session, err
}

func (u *uploading) SetUploadGate(_ storage.LogID, gate storage.UploadGate) { u.gate = gate }

type uploadingStore struct {
	storage.Store
	stores *uploading
}

func (s uploadingStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if s.stores.away.Load() {
		if err := storage.AwaitDownload(ctx, s.stores.back); err != nil {
			return err
		}
	}
	return s.Store.Read(ctx, q, f)
}

func TestSwitchOfAMoveDoesNotWaitForAnObjectStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx, f := t.Context(), newFrontend()
		stores := &uploading{catalogued: newCatalogued(t), back: make(chan struct{})}
		defer stores.Close()
		e, err := engine.Open(ctx, engine.Options{Stores: stores})
		check(err)
		defer func() { check(e.Close(ctx)) }()
		s, err := e.Create(ctx, engine.Name{Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
		check(err)
		f.publish(t, s, "a", "1")

		stores.away.Store(true)
		check(s.Update(ctx, engine.Settings{Store: "other"}, nil))
		synctest.Wait()
		f.publish(t, s, "a", "2")
		f.publish(t, s, "a", "3")
		if limit := stores.gate(ctx); limit > 1 {
			t.Errorf("during the last pass, messages up to %d may be uploaded", limit)
		}

		stores.back <- struct{}{} // the pass ends, and the switch finds that it would need a download
		synctest.Wait()
		f.publish(t, s, "a", "4")
		if limit := stores.gate(ctx); limit < 3 {
			t.Errorf("after the attempt, only messages up to %d may be uploaded", limit)
		}

		stores.away.Store(false)
		time.Sleep(time.Minute)
		if store, count := s.Settings().Store, s.State().Messages; store != "other" || count != 4 {
			t.Errorf("the stream has %d messages in %q", count, store)
		}
	})
}
