package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/plugins/engine"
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

func TestPublishersDoNotWaitWhileReadersLoadPages(t *testing.T) {
	t.Parallel()
	for name, read := range map[string]func(p pagedStream, c *engine.Consumer) error{
		"lookup": func(p pagedStream, _ *engine.Consumer) error {
			_, err := p.next("a.3", 40)
			return err
		},
		"consumer": func(_ pagedStream, c *engine.Consumer) error {
			return c.Fetch(context.Background(), 1, new(engine.Page))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openPaged(t)
			c := p.consumer("c", engine.ConsumerSettings{Filters: []string{"a.3"}})
			if _, err := p.next("a.3", 80); err != nil { // takes the place of the consumer's page
				t.Fatal(err)
			}
			loading, resume, done := make(chan bool), make(chan bool), make(chan error)
			p.onPageRead(func(*storage.Query) error {
				p.pages.hook.Store(nil)
				loading <- true
				<-resume
				return nil
			})
			go func() { done <- read(p, c) }()
			<-loading
			p.publish("a.0", "a.1")
			close(resume)
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestLookupThatCannotLoadAPageFailsAlone(t *testing.T) {
	t.Parallel()
	p := openPaged(t)
	outage := errors.New("the database is away")
	p.onPageRead(func(*storage.Query) error { return outage })
	if _, err := p.next("a.3", 40); !errors.Is(err, outage) || !errors.Is(err, engine.ErrUnreadable) {
		t.Errorf("during the outage: %v", err)
	}
	p.publish("a.0")
	p.pages.hook.Store(nil)
	p.expectOldMessages()
	if len(p.frontend.events) > 0 {
		t.Errorf("event %+v", <-p.frontend.events)
	}
}

func TestChangeThatCannotLoadAPageIsUndone(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	update := func(settings engine.Settings) func(*engine.Stream) error {
		return func(s *engine.Stream) error {
			settings.Store = "main"
			return s.Update(ctx, settings, nil)
		}
	}
	purge := func(p engine.Purge) func(*engine.Stream) error {
		return func(s *engine.Stream) error {
			_, err := s.Purge(ctx, p)
			return err
		}
	}
	for name, change := range map[string]func(*engine.Stream) error{
		"delete":            func(s *engine.Stream) error { return s.Remove(ctx, 43, false) },
		"purge a subject":   purge(engine.Purge{Filter: "a.3"}),
		"purge the oldest":  purge(engine.Purge{Before: 50}),
		"limit the stream":  update(engine.Settings{MaxMessages: 60}),
		"limit its bytes":   update(engine.Settings{MaxBytes: 100}),
		"limit per subject": update(engine.Settings{MaxPerSubject: 2}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := openPaged(t)
			before, outage := p.stream.Digest(), errors.New("the database is away")
			p.onPageRead(func(*storage.Query) error {
				p.pages.hook.Store(nil)
				return outage
			})
			if err := change(p.stream); !errors.Is(err, outage) {
				t.Fatalf("during the outage: %v", err)
			}
			for (<-p.frontend.events).Kind != engine.Resumed {
			}
			if p.stream.Digest() != before {
				t.Errorf("the stream has changed to %+v", p.stream.State())
			}
			if err := change(p.stream); err != nil {
				t.Errorf("after the outage: %v", err)
			}
		})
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
		return &storage.DamageError{Damage: storage.Damage{Log: q.Log, Why: "checksum"}}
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
