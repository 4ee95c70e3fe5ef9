package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// pageStores are stores that pass each read of a page of the index through a hook.
type pageStores struct {
	engine.Stores
	hook atomic.Pointer[func(q *storage.Query) error]
}

func (p *pageStores) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := p.Stores.Open(ctx, name)
	s.Store = &pageStore{s.Store, p}
	return s, err
}

type pageStore struct {
	storage.Store
	stores *pageStores
}

func (s *pageStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if hook := s.stores.hook.Load(); hook != nil && q.Log[len(q.Log)-1] == 4 && len(q.Seqs) > 0 {
		if err := (*hook)(q); err != nil {
			return err
		}
	}
	return s.Store.Read(ctx, q, f)
}

// pagedStream is a stream on the subjects a.0 to a.4, nearly all of whose index is in pages.
type pagedStream struct {
	*fixture
	pages *pageStores
}

func newPagedStream(t *testing.T, stores engine.Stores, options engine.Options) pagedStream {
	p := pagedStream{&fixture{TB: t, frontend: newEventFrontend()}, &pageStores{Stores: stores}}
	options.Stores, options.Log = p.pages, slog.New(slog.DiscardHandler)
	var err error
	p.engine, err = engine.Open(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.engine.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	name := engine.Name{Kind: "test", Account: "A", Stream: "S"}
	p.stream, err = p.engine.Create(t.Context(), name, engine.Settings{Store: "main"}, nil, p.frontend)
	if err != nil {
		t.Fatal(err)
	}
	for seq := 1; seq <= 120; seq++ {
		p.publish(fmt.Sprint("a.", seq%5))
	}
	for p.stream.Paged() <= 110 {
		p.stream.Steps() // submits batches, which extend the checkpoint log once that is in the catalogue
	}
	return p
}

func openPaged(t *testing.T) pagedStream {
	return newPagedStream(t, storeSet{"main": openStore(t, "memory", "")}, engine.Options{}.OftenCheckpointed())
}

func (p pagedStream) onPageRead(hook func(*storage.Query) error) { p.pages.hook.Store(&hook) }

// next returns the first sequence of a subject at or above from.
func (p pagedStream) next(subject string, from uint64) (uint64, error) {
	var f storage.Frame
	q := engine.Lookup{Select: engine.From, Filters: []string{subject}, Seq: from}
	if _, err := p.stream.Get(context.Background(), &q, &f); err != nil {
		return 0, err
	}
	return f.Records[0].Seq, nil
}

func (p pagedStream) expectOldMessages() {
	p.Helper()
	for from := uint64(1); from < 100; from += 5 {
		if seq, err := p.next("a.3", from); seq != from+2 || err != nil {
			p.Fatalf("the next message from %d is %d: %v", from, seq, err)
		}
	}
}

// oldWork returns requests that need many pages of a pagedStream, by name. Each is prepared by one function, and
// carried out by the one that this returns.
func oldWork() map[string]func(p pagedStream) func() error {
	ctx := context.Background()
	update := func(settings engine.Settings) func(pagedStream) func() error {
		settings.Store = "main"
		return func(p pagedStream) func() error {
			return func() error { return p.stream.Update(ctx, settings, nil) }
		}
	}
	purge := func(purge engine.Purge) func(pagedStream) func() error {
		return func(p pagedStream) func() error {
			return func() error {
				_, err := p.stream.Purge(ctx, purge)
				return err
			}
		}
	}
	return map[string]func(pagedStream) func() error{
		"lookup": func(p pagedStream) func() error {
			return func() error {
				_, err := p.next("a.3", 40)
				return err
			}
		},
		"fetch": func(p pagedStream) func() error {
			c := p.consumer("c", engine.ConsumerSettings{Filters: []string{"a.3"}})
			return func() error { return c.Fetch(ctx, 20, new(engine.Page)) }
		},
		"pending count": func(p pagedStream) func() error {
			settings := engine.ConsumerSettings{Filters: []string{"a.3"}, Start: engine.StartAtSequence, StartSeq: 40}
			return p.consumer("c", settings).CountRemaining
		},
		"gaps": func(p pagedStream) func() error {
			return func() error { return p.stream.VisitGaps(func(storage.Range) bool { return true }) }
		},
		"delete": func(p pagedStream) func() error {
			return func() error { return p.stream.Remove(ctx, 43, false) }
		},
		"purge a subject":     purge(engine.Purge{Filter: "a.3"}),
		"purge all but a few": purge(engine.Purge{Filter: "a.3", Keep: 18}),
		"purge the oldest":    purge(engine.Purge{Before: 50}),
		"limit the stream":    update(engine.Settings{MaxMessages: 60}),
		"limit its bytes":     update(engine.Settings{MaxBytes: 300}),
		"limit per subject":   update(engine.Settings{MaxPerSubject: 2}),
		"limit both":          update(engine.Settings{MaxMessages: 90, MaxBytes: 300}),
	}
}

func TestOldPagesAreLoadedWithTheStreamUnlocked(t *testing.T) {
	t.Parallel()
	work := oldWork()
	work["expiry"] = func(p pagedStream) func() error {
		return func() error {
			err := p.stream.Update(context.Background(), engine.Settings{Store: "main", MaxAge: 1}, nil)
			for err == nil && p.stream.State().Messages > 0 {
				p.stream.Steps()
			}
			return err
		}
	}
	for name, prepare := range work {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPagedStream(t, storeSet{"main": openStore(t, "memory", "")},
				engine.Options{}.OftenCheckpointed().WithIndexCache(1<<20))
			run := prepare(p)
			p.stream.EvictPages()
			var loads, locked atomic.Int32
			p.onPageRead(func(*storage.Query) error {
				loads.Add(1)
				if engine.InLockedLoad() {
					locked.Add(1)
				}
				return nil
			})
			if err := run(); err != nil {
				t.Fatal(err)
			}
			if loads.Load() == 0 || locked.Load() > 0 {
				t.Errorf("%d of %d pages were loaded with the stream locked", locked.Load(), loads.Load())
			}
		})
	}
}

func TestMessagesPublishedDuringAPurgeStay(t *testing.T) {
	t.Parallel()
	p := openPaged(t)
	var published atomic.Uint64
	p.onPageRead(func(*storage.Query) error {
		if !engine.InLockedLoad() {
			p.publish("a.3")
			published.Add(1)
		}
		return nil
	})
	purged, err := p.stream.Purge(t.Context(), engine.Purge{Filter: "a.3"})
	p.pages.hook.Store(nil)
	n := published.Load()
	if state := p.stream.State(); purged != 24 || err != nil || n == 0 || state.Messages != 96+n {
		t.Errorf("%d were purged and %d published, which leaves %+v: %v", purged, n, state, err)
	}
	if seq, err := p.next("a.3", 1); seq != 121 || err != nil {
		t.Errorf("the subject starts at %d: %v", seq, err)
	}
}

func TestLoweredLimitKeepsTheNewestOfMessagesPublishedMeanwhile(t *testing.T) {
	t.Parallel()
	p := openPaged(t)
	var published atomic.Uint64
	p.onPageRead(func(*storage.Query) error {
		if !engine.InLockedLoad() && published.Load() < 30 {
			p.publish("a.1")
			published.Add(1)
		}
		return nil
	})
	if err := p.stream.Update(t.Context(), engine.Settings{Store: "main", MaxPerSubject: 23}, nil); err != nil {
		t.Fatal(err)
	}
	p.pages.hook.Store(nil)
	var all, got []uint64
	for seq := uint64(1); seq <= p.stream.State().Last; seq++ {
		if seq%5 == 1 || seq > 120 {
			all = append(all, seq)
		}
	}
	p.stream.Messages(func(seq uint64, subject []byte) {
		if string(subject) == "a.1" {
			got = append(got, seq)
		}
	})
	if want := all[len(all)-23:]; published.Load() == 0 || !slices.Equal(got, want) {
		t.Errorf("after %d more messages the subject has %v, want %v", published.Load(), got, want)
	}
}

func TestPurgeOutlastsTheDeadlineOfItsRequest(t *testing.T) {
	t.Parallel()
	p := openPaged(t)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if purged, err := p.stream.Purge(ctx, engine.Purge{Filter: "a.3"}); purged != 24 || err != nil {
		t.Errorf("%d messages were purged: %v", purged, err)
	}
}

func TestRequestThatCannotLoadAPageFailsAlone(t *testing.T) {
	t.Parallel()
	for name, prepare := range oldWork() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openPaged(t)
			run := prepare(p)
			before, outage := p.stream.Digest(), errors.New("the database is away")
			p.stream.EvictPages()
			p.onPageRead(func(*storage.Query) error { return outage })
			if err := run(); !errors.Is(err, outage) || !errors.Is(err, engine.ErrUnreadable) {
				t.Fatalf("during the outage: %v", err)
			}
			p.pages.hook.Store(nil)
			if p.stream.Digest() != before {
				t.Errorf("the stream has changed to %+v", p.stream.State())
			}
			p.publish("a.0")
			if err := run(); err != nil {
				t.Errorf("after the outage: %v", err)
			}
			if len(p.frontend.events) > 0 {
				t.Errorf("event %+v", <-p.frontend.events)
			}
		})
	}
}

func TestChangeThatCannotLoadAPageUnderTheLockIsUndone(t *testing.T) {
	t.Parallel()
	p := openPaged(t)
	change := func() error { // a sweep loads its pages with the stream locked
		return p.stream.Update(t.Context(), engine.Settings{Store: "main", Retention: engine.Interest}, nil)
	}
	p.consumer("c", engine.ConsumerSettings{Filters: []string{"a.3"}})
	before, outage := p.stream.Digest(), errors.New("the database is away")
	var reads atomic.Int32
	p.onPageRead(func(*storage.Query) error {
		if reads.Add(1) < 10 {
			return nil
		}
		p.pages.hook.Store(nil)
		return outage
	})
	if err := change(); !errors.Is(err, outage) {
		t.Fatalf("during the outage: %v", err)
	}
	for (<-p.frontend.events).Kind != engine.Resumed {
	}
	if p.stream.Digest() != before {
		t.Errorf("the stream has changed to %+v", p.stream.State())
	}
	if err := change(); err != nil || p.stream.State().Messages != 24 {
		t.Errorf("after the outage the stream is %+v: %v", p.stream.State(), err)
	}
}

func TestDamagedPagesAreRebuiltAndWrittenAgain(t *testing.T) {
	t.Parallel()
	stores := storeSet{"main": openStore(t, "memory", "")}
	p := newPagedStream(t, stores, engine.Options{}.OftenCheckpointed())
	logs, err := stores["main"].Logs(t.Context(), storage.LogID{}, 10)
	if err != nil {
		t.Fatal(err)
	}
	before, lastDamaged := p.stream.Digest(), logs[3].Last
	p.onPageRead(func(q *storage.Query) error {
		if q.Seqs[0] > lastDamaged {
			return nil
		}
		return &storage.DamageError{Log: q.Log, Why: "checksum"}
	})
	p.expectOldMessages()
	if p.stream.Digest() != before {
		t.Error("the rebuilt index is another one")
	}
	for i := 0; logs[3].First <= lastDamaged/2; i++ {
		p.publish("b")
		logs, err = stores["main"].Logs(t.Context(), storage.LogID{}, 10)
		if err != nil || i == 1000 {
			t.Fatalf("the damaged pages stay in %+v: %v", logs[3].LogState, err)
		}
	}
	p.expectOldMessages()
	if len(p.frontend.events) > 0 {
		t.Errorf("event %+v", <-p.frontend.events)
	}
}

func TestPagesFollowAStreamToAnotherStore(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"file", "memory"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			stores := newCatalogued(t)
			stores.storeSet = storeSet{
				"main": openStore(t, "file", t.TempDir()), "other": openStore(t, driver, t.TempDir()),
			}
			t.Cleanup(func() { _ = stores.Close() })
			p := newPagedStream(t, stores, engine.Options{}.OftenCheckpointed().OnlyIfPersistent())
			if err := p.stream.Update(t.Context(), engine.Settings{Store: "other"}, nil); err != nil {
				t.Fatal(err)
			}
			for stores.logs(t)["main"] > 0 {
				p.expectOldMessages()
			}
			p.onPageRead(func(q *storage.Query) error {
				if driver == "memory" {
					t.Error("a page was read although the store has none")
				}
				return nil
			})
			p.expectOldMessages()
			purged, err := p.stream.Purge(t.Context(), engine.Purge{Filter: "a.3", Before: 100})
			if purged != 20 || err != nil {
				t.Errorf("%d messages were purged: %v", purged, err)
			}
		})
	}
}
