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
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/enginetest"
)

// taker is a front that waits for what it is told.
type taker struct {
	*front
	ready  chan *engine.Consumer
	events chan engine.Event
}

func newTaker() *taker {
	return &taker{newFront(), make(chan *engine.Consumer, 1000), make(chan engine.Event, 1000)}
}

func (f *taker) Ready(c *engine.Consumer) { f.ready <- c }
func (f *taker) Happened(e engine.Event)  { f.events <- e }

// house is an engine with one stream on one store, and a clock that only tests move.
type house struct {
	testing.TB
	clock  *clocktest.Manual
	stores shelf
	power  *power
	engine *engine.Engine
	stream *engine.Stream
	front  *taker
}

func newHouse(t testing.TB, driver string, settings engine.Settings) *house {
	h := build(t, openStore(t, driver, t.TempDir()), settings)
	t.Cleanup(func() { checkDigests(t, h.engine, h.stores) })
	return h
}

// build is newHouse for those who close it themselves.
func build(t testing.TB, on *enginetest.Store, settings engine.Settings) *house {
	h := &house{TB: t, clock: clocktest.New(), stores: shelf{"main": on}, front: newTaker()}
	h.open()
	settings.Store = "main"
	s, err := h.engine.Create(context.Background(), engine.Name{Kind: "test", Account: "A", Stream: "S"}, settings, nil, h.front)
	if err != nil {
		t.Fatal(err)
	}
	h.stream = s
	return h
}

func (h *house) open() {
	h.power = &power{shelf: h.stores}
	e, err := engine.Open(context.Background(), engine.Options{Stores: h.power, Clock: h.clock}.OftenCheckpointed())
	if err != nil {
		h.Fatal(err)
	}
	h.engine = e
}

// power is the stores as an engine has them until it is cut off: then it writes nothing any more.
type power struct {
	shelf
	cut   atomic.Bool
	weak  atomic.Bool   // for now nothing can be written
	reads atomic.Int64  // pages
	worn  atomic.Uint64 // the message of this sequence cannot be read
}

func (p *power) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := p.shelf.Open(ctx, name)
	s.Store = &powered{s.Store, p}
	return s, err
}

type powered struct {
	storage.Store
	power *power
}

func (s *powered) Submit(b *storage.Batch, done func(error)) error {
	if s.power.cut.Load() {
		return storage.ErrClosed
	}
	if s.power.weak.Load() {
		return storage.ErrStopped
	}
	return s.Store.Submit(b, done)
}

func (s *powered) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	s.power.reads.Add(1)
	err := s.Store.Read(ctx, q, f)
	for i := range f.Records {
		if worn := s.power.worn.Load(); f.Records[i].Seq == worn && q.Log[len(q.Log)-1] == 1 {
			if i == 0 {
				return &storage.DamageError{Damage: storage.Damage{Log: q.Log, Range: storage.Range{First: worn, Last: worn}}}
			}
			f.Records, f.More, f.Next = f.Records[:i], true, worn
			break
		}
	}
	return err
}

func (s *powered) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.power.cut.Load() {
		return storage.Opening{}, storage.ErrClosed
	}
	if s.power.weak.Load() {
		return storage.Opening{}, storage.ErrFull
	}
	return s.Store.Reopen(ctx)
}

func (h *house) close() {
	if err := enginetest.Close(h.TB, h.engine, h.stores); err != nil {
		h.Error(err)
	}
}

// restart ends the engine in good order and opens it again on the same store.
func (h *house) restart() {
	h.close()
	h.open()
	found := h.engine.Found()
	if len(found) != 1 {
		h.Fatalf("%d streams were found", len(found))
	}
	h.stream = found[0]
	h.stream.Adopt(h.front)
}

// publish appends messages and waits until they are stored.
func (h *house) publish(subjects ...string) {
	h.Helper()
	for _, subject := range subjects {
		h.front.publish(h, h.stream, subject, "body of "+subject)
	}
}

func (h *house) consumer(name string, settings engine.ConsumerSettings) *engine.Consumer {
	h.Helper()
	c, err := h.stream.AddConsumer(context.Background(), name, settings, []byte("config of "+name))
	if err != nil {
		h.Fatal(err)
	}
	return c
}

// take takes up to n messages at once.
func (h *house) take(c *engine.Consumer, n int) (page engine.Page) {
	h.Helper()
	if err := c.Take(context.Background(), n, &page); err != nil {
		h.Fatal(err)
	}
	return page
}

func (h *house) expect(c *engine.Consumer, n int, seqs ...uint64) {
	h.Helper()
	var got []uint64
	for {
		page := h.take(c, n-len(got))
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

func (h *house) settle(c *engine.Consumer, kind engine.AnswerKind, seqs ...uint64) {
	h.Helper()
	for _, seq := range seqs {
		durable := make(chan error, 1)
		if s := c.Settle(engine.Answer{Kind: kind, Seq: seq, Position: c.State().Delivered.Consumer}, func(err error) { durable <- err }); s.Ahead {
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
func (h *house) event(kind engine.EventKind, c *engine.Consumer, seq uint64) engine.Event {
	h.Helper()
	e := <-h.front.events
	if e.Kind != kind || e.Consumer != c || e.Seq != seq {
		h.Errorf("event %+v, want %v of %d", e, kind, seq)
	}
	return e
}

// pass lets time pass, after which the consumer is told to be ready.
func (h *house) pass(d time.Duration, c *engine.Consumer) {
	h.Helper()
	h.clock.Advance(d + clock.Tick)
	if got := <-h.front.ready; got != c {
		h.Errorf("consumer %q is ready", got.Name())
	}
}

// has tells whether the stream has a message.
func (h *house) has(seq uint64) bool {
	h.Helper()
	var page storage.Frame
	_, err := h.stream.Get(context.Background(), &engine.Lookup{Seq: seq}, &page)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		h.Fatal(err)
	}
	return err == nil
}
