package engine_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// eventFrontend is a frontend that waits for what it is told.
type eventFrontend struct {
	*frontend
	ready  chan *engine.Consumer
	events chan engine.Event
}

func newEventFrontend() *eventFrontend {
	return &eventFrontend{newFrontend(), make(chan *engine.Consumer, 1000), make(chan engine.Event, 1000)}
}

func (f *eventFrontend) Ready(c *engine.Consumer, _ *runqueue.Turn) { f.ready <- c }
func (f *eventFrontend) Happened(e engine.Event)                    { f.events <- e }

// fixture is an engine with one stream on one store, and a clock that only tests move.
type fixture struct {
	testing.TB
	clock    *clocktest.Manual
	stores   storeSet
	faults   *faultyStores
	budgets  *budget.Table // nil: no limits
	engine   *engine.Engine
	stream   *engine.Stream
	frontend *eventFrontend
}

func newFixture(t testing.TB, driver string, settings engine.Settings) *fixture {
	h := build(t, openStore(t, driver, t.TempDir()), settings)
	t.Cleanup(func() { checkDigests(t, h.engine, h.stores) })
	return h
}

// build is newFixture for those who close it themselves.
func build(t testing.TB, on *enginetest.Store, settings engine.Settings) *fixture {
	h := &fixture{TB: t, clock: clocktest.New(), stores: storeSet{"main": on}, frontend: newEventFrontend()}
	h.open()
	settings.Store = "main"
	s, err := h.engine.Create(context.Background(), engine.Name{Kind: "test", Account: "A", Stream: "S"}, settings, nil, h.frontend)
	if err != nil {
		t.Fatal(err)
	}
	h.stream = s
	return h
}

func (h *fixture) open() {
	h.faults = &faultyStores{storeSet: h.stores}
	ctx := budget.With(context.Background(), h.budgets)
	e, err := engine.Open(ctx, engine.Options{Stores: h.faults, Clock: h.clock}.OftenCheckpointed())
	if err != nil {
		h.Fatal(err)
	}
	h.engine = e
}

// faultyStores is the stores as an engine has them until it is cut off: then it writes nothing any more.
type faultyStores struct {
	storeSet
	cut     atomic.Bool
	full    atomic.Bool   // for now nothing can be written
	reads   atomic.Int64  // pages
	damaged atomic.Uint64 // the message of this sequence cannot be read
	fault   atomic.Int32  // a readFault: how that shows
	refused atomic.Uint64 // a batch that appends the message of this sequence fails
}

func (p *faultyStores) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := p.storeSet.Open(ctx, name)
	s.Store = &faultyStore{s.Store, p}
	return s, err
}

type faultyStore struct {
	storage.Store
	faults *faultyStores
}

func (s *faultyStore) Submit(b *storage.Batch, done func(error)) error {
	if s.faults.cut.Load() {
		return storage.ErrClosed
	}
	if s.faults.full.Load() {
		return storage.ErrStopped
	}
	for _, op := range b.Ops {
		isRefused := func(r storage.Record) bool { return r.Seq == s.faults.refused.Load() }
		if op.Kind == storage.Append && op.Log[len(op.Log)-1] == 1 && slices.ContainsFunc(op.Records, isRefused) {
			return storage.ErrStopped
		}
	}
	return s.Store.Submit(b, done)
}

func (s *faultyStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	s.faults.reads.Add(1)
	err := s.Store.Read(ctx, q, f)
	for i := range f.Records {
		if damaged := s.faults.damaged.Load(); f.Records[i].Seq == damaged && q.Log[len(q.Log)-1] == 1 {
			fault := readFault(s.faults.fault.Load())
			switch {
			case fault == omitted:
				f.Records = slices.Delete(f.Records, i, i+1)
				return err
			case fault == outage:
				return storage.ErrRemote
			case i == 0:
				r := storage.Range{First: damaged, Last: damaged}
				return &storage.DamageError{Log: q.Log, Range: r, Missing: fault == missing}
			}
			f.Records, f.More, f.Next = f.Records[:i], true, damaged
			break
		}
	}
	return err
}

func (s *faultyStore) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.faults.cut.Load() {
		return storage.Opening{}, storage.ErrClosed
	}
	if s.faults.full.Load() {
		return storage.Opening{}, storage.ErrFull
	}
	return s.Store.Reopen(ctx)
}

func (h *fixture) close() {
	if err := enginetest.Close(h.TB, h.engine, h.stores); err != nil {
		h.Error(err)
	}
}

// restart ends the engine in good order and opens it again on the same store.
func (h *fixture) restart() {
	h.close()
	h.open()
	found := h.engine.Recovered()
	if len(found) != 1 {
		h.Fatalf("%d streams were found", len(found))
	}
	h.stream = found[0]
	h.stream.Adopt(h.frontend)
}

// publish appends messages and waits until they are stored.
func (h *fixture) publish(subjects ...string) {
	h.Helper()
	for _, subject := range subjects {
		h.frontend.publish(h, h.stream, subject, "body of "+subject)
	}
}

func (h *fixture) consumer(name string, settings engine.ConsumerSettings) *engine.Consumer {
	h.Helper()
	c, err := h.stream.AddConsumer(context.Background(), name, settings, []byte("config of "+name))
	if err != nil {
		h.Fatal(err)
	}
	return c
}

// take takes up to n messages at once.
func (h *fixture) fetch(c *engine.Consumer, n int) (page engine.Page) {
	h.Helper()
	if err := c.Fetch(context.Background(), n, &page); err != nil {
		h.Fatal(err)
	}
	return page
}

func (h *fixture) expect(c *engine.Consumer, n int, seqs ...uint64) {
	h.Helper()
	var got []uint64
	for {
		page := h.fetch(c, n-len(got))
		for _, d := range page.Deliveries {
			got = append(got, d.Seq)
		}
		if len(got) == n || !page.More {
			break
		}
	}
	if !slices.Equal(got, seqs) {
		h.Errorf("took %v, want %v", got, seqs)
	}
}

func (h *fixture) ack(c *engine.Consumer, kind engine.AckKind, seqs ...uint64) {
	h.Helper()
	for _, seq := range seqs {
		durable := make(chan error, 1)
		if s := c.Acknowledge(engine.Acknowledgement{Kind: kind, Seq: seq, Position: c.State().Delivered.Consumer}, func(err error) { durable <- err }); s.Ahead {
			h.Errorf("%d is ahead", seq)
		} else if err := <-durable; err != nil {
			h.Error(err)
		}
	}
}

func eachDriver(t *testing.T, test func(t *testing.T, driver string)) {
	for _, driver := range []string{"memory", "file"} {
		t.Run(driver, func(t *testing.T) { test(t, driver) })
	}
}

// event waits for an event that is about a consumer.
func (h *fixture) event(kind engine.EventKind, c *engine.Consumer, seq uint64) engine.Event {
	h.Helper()
	e := <-h.frontend.events
	if e.Kind != kind || e.Consumer != c || e.Seq != seq {
		h.Errorf("event %+v, want %v of %d", e, kind, seq)
	}
	return e
}

// pass lets time pass, after which the consumer is told to be ready.
func (h *fixture) pass(d time.Duration, c *engine.Consumer) {
	h.Helper()
	h.clock.Advance(d + clock.Tick)
	if got := <-h.frontend.ready; got != c {
		h.Errorf("consumer %q is ready", got.Name())
	}
}

// has tells whether the stream has a message.
func (h *fixture) has(seq uint64) bool {
	h.Helper()
	var page storage.Frame
	_, err := h.stream.Get(context.Background(), &engine.Lookup{Seq: seq}, &page)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		h.Fatal(err)
	}
	return err == nil
}
