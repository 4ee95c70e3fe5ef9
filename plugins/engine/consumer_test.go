package engine_test

import (
	"context"
	"errors"
	"fmt"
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

func TestConsumer(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		h := newHouse(t, driver, engine.Settings{})
		h.publish("a.1", "a.2", "b.1", "a.1", "b.2")
		c := h.consumer("c", engine.ConsumerSettings{Filters: []string{"a.*"}, AckWait: time.Hour})
		page := h.take(c, 2)
		if len(page.Deliveries) != 2 || !page.More {
			t.Fatalf("took %d, more: %v", len(page.Deliveries), page.More)
		}
		d := page.Deliveries[1]
		if d.Seq != 2 || d.Position != 2 || d.Attempts != 1 || d.Remaining != 1 || string(d.Subject) != "a.2" || string(d.Payload) != "body of a.2" {
			t.Errorf("delivery %+v", d)
		}
		h.expect(c, 10, 4)
		h.publish("b.1", "a.3")
		if got := <-h.front.ready; got != c {
			t.Errorf("%v is ready", got)
		}
		h.settle(c, engine.Nak, 2)
		h.settle(c, engine.Ack, 1)
		h.restart()
		c = h.stream.Consumer("c")
		if string(c.Config()) != "config of c" || len(h.stream.Consumers()) != 1 {
			t.Errorf("config %q, %d consumers", c.Config(), len(h.stream.Consumers()))
		}
		h.expect(c, 10, 2, 7)
		state := c.State()
		state.Patience = time.Time{}
		if want := (engine.ConsumerState{
			Delivered: engine.Position{Consumer: 5, Stream: 7}, Floor: engine.Position{Consumer: 1, Stream: 1}, Scanned: 7, Pending: 3, Repeated: 1,
		}); state != want {
			t.Errorf("state %+v, want %+v", state, want)
		}
	})
}

// Whoever waits for messages hears of each that it wants, and of no other.
func TestConsumersWait(t *testing.T) {
	h := newHouse(t, "memory", engine.Settings{})
	waiting := make(map[*engine.Consumer]string)
	for i := range 20 {
		filter := fmt.Sprint("a.", i)
		c := h.consumer(fmt.Sprint("c", i), engine.ConsumerSettings{Filters: []string{filter}, Ack: engine.AckNone, Volatile: true})
		waiting[c] = filter
		h.expect(c, 1)
	}
	for i := range 20 {
		h.publish(fmt.Sprint("a.", i))
		c := <-h.front.ready
		if waiting[c] != fmt.Sprint("a.", i) {
			t.Fatalf("a.%d woke who waits for %q", i, waiting[c])
		}
		h.expect(c, 1, uint64(i+1))
	}
}

// Who waits for messages gets them without the store being asked.
func TestTail(t *testing.T) {
	h := newHouse(t, "memory", engine.Settings{})
	a := h.consumer("a", engine.ConsumerSettings{})
	b := h.consumer("b", engine.ConsumerSettings{Filters: []string{"b"}})
	h.expect(a, 1)
	h.expect(b, 1)
	for seq := uint64(1); seq < 100; seq += 3 {
		reads := h.power.reads.Load()
		h.publish("a")
		<-h.front.ready
		page := h.take(a, 1)
		if d := page.Deliveries[0]; d.Seq != seq || string(d.Payload) != "body of a" {
			t.Fatalf("delivery %+v", d)
		}
		if h.power.reads.Load() != reads {
			t.Fatalf("the store was asked for %d", seq)
		}
		h.publish("b", "a")
		<-h.front.ready
		<-h.front.ready
		h.expect(a, 5, seq+1, seq+2)
		h.expect(b, 5, seq+1)
	}
}

func TestConsumerStarts(t *testing.T) {
	h := newHouse(t, "memory", engine.Settings{})
	h.publish("a", "b", "a", "c", "b", "c")
	if err := h.stream.Remove(context.Background(), 1, false); err != nil {
		t.Fatal(err)
	}
	h.clock.Advance(time.Second)
	begun := h.clock.Now()
	h.publish("a", "d")
	for i, test := range []struct {
		settings engine.ConsumerSettings
		want     []uint64
	}{
		{engine.ConsumerSettings{}, []uint64{2, 3, 4, 5, 6, 7, 8}},
		{engine.ConsumerSettings{Filters: []string{"a"}}, []uint64{3, 7}},
		{engine.ConsumerSettings{Start: engine.StartWithLast}, []uint64{8}},
		{engine.ConsumerSettings{Start: engine.StartWithLast, Filters: []string{"a", "b"}}, []uint64{7}},
		{engine.ConsumerSettings{Start: engine.StartWithLast, Filters: []string{"e"}}, nil},
		{engine.ConsumerSettings{Start: engine.StartWithNew}, nil},
		{engine.ConsumerSettings{Start: engine.StartAtSequence, StartSeq: 6}, []uint64{6, 7, 8}},
		{engine.ConsumerSettings{Start: engine.StartAtSequence, StartSeq: 10}, nil},
		{engine.ConsumerSettings{Start: engine.StartAtTime, StartTime: begun}, []uint64{7, 8}},
		{engine.ConsumerSettings{Start: engine.StartAtTime, StartTime: begun.Add(-time.Hour)}, []uint64{2, 3, 4, 5, 6, 7, 8}},
		{engine.ConsumerSettings{Start: engine.StartAtTime, StartTime: begun.Add(time.Hour)}, nil},
		{engine.ConsumerSettings{Start: engine.StartWithLastPerSubject}, []uint64{5, 6, 7, 8}},
		{engine.ConsumerSettings{Start: engine.StartWithLastPerSubject, Filters: []string{"b", "c"}}, []uint64{5, 6}},
	} {
		c := h.consumer(fmt.Sprint("c", i), test.settings)
		if state := c.State(); state.Remaining != uint64(len(test.want)) || state.Delivered != state.Floor {
			t.Errorf("%+v: %+v", test.settings, state)
		}
		h.expect(c, 20, test.want...)
	}
	h.publish("c", "b", "b")
	for i, want := range map[int][]uint64{1: nil, 4: nil, 5: {9, 10, 11}, 7: {10, 11}, 12: {9, 10, 11}} {
		h.expect(h.stream.Consumer(fmt.Sprint("c", i)), 20, want...)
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

// Nobody has to ask for messages whose time has come: the front is told.
func TestConsumerTimes(t *testing.T) {
	h := newHouse(t, "memory", engine.Settings{})
	h.publish("a", "b")
	c := h.consumer("c", engine.ConsumerSettings{Backoff: []time.Duration{time.Second, time.Minute}, MaxDeliver: 3})
	h.expect(c, 5, 1, 2)
	h.settle(c, engine.Ack, 1)
	for _, wait := range []time.Duration{time.Second, time.Minute} {
		h.pass(wait, c)
		h.expect(c, 5, 2)
	}
	h.clock.Advance(time.Minute + clock.Tick)
	if e := h.event(engine.Exhausted, c, 2); e.Attempts != 3 {
		t.Errorf("exhausted after %d attempts", e.Attempts)
	}
	if state := c.State(); state.Pending != 0 || state.Repeated != 1 || state.Floor != state.Delivered {
		t.Errorf("state %+v", state)
	}
}

func TestConsumerPauses(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		h := newHouse(t, driver, engine.Settings{})
		h.publish("a")
		c := h.consumer("c", engine.ConsumerSettings{Paused: h.clock.Now().Add(time.Minute)})
		h.expect(c, 1)
		h.restart()
		c = h.stream.Consumer("c")
		h.expect(c, 1)
		h.pass(time.Minute, c)
		h.expect(c, 1, 1)
	})
}

func TestConsumerIsFull(t *testing.T) {
	h := newHouse(t, "memory", engine.Settings{})
	h.publish("a", "a", "a", "a", "a")
	c := h.consumer("c", engine.ConsumerSettings{MaxPending: 2})
	h.expect(c, 5, 1, 2)
	h.settle(c, engine.Nak, 1)
	<-h.front.ready
	h.expect(c, 5, 1)
	h.settle(c, engine.Ack, 1)
	<-h.front.ready
	h.expect(c, 5, 3)
	settings := c.Settings()
	settings.MaxPending = 3
	if err := c.Update(context.Background(), settings, nil); err != nil {
		t.Fatal(err)
	}
	<-h.front.ready
	h.expect(c, 5, 4)
}

// In a work queue a message goes with its acknowledgement and stays otherwise, for another consumer too.
func TestWorkQueue(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		h := newHouse(t, driver, engine.Settings{Retention: engine.WorkQueue})
		h.publish("a", "a", "b", "a")
		c := h.consumer("c", engine.ConsumerSettings{Filters: []string{"a"}, MaxDeliver: 1})
		h.expect(c, 5, 1, 2, 4)
		h.settle(c, engine.Ack, 2)
		h.settle(c, engine.Nak, 4)
		h.event(engine.Exhausted, c, 4)
		h.settle(c, engine.Term, 1)
		h.event(engine.Terminated, c, 1)
		h.restart()
		if state := h.stream.State(); state.Messages != 2 || state.First != 3 {
			t.Errorf("%+v", state)
		}
		if err := h.stream.Consumer("c").Delete(context.Background()); err != nil {
			t.Fatal(err)
		}
		h.expect(h.consumer("d", engine.ConsumerSettings{}), 5, 3, 4)
	})
}

// On an interest stream a message goes when nobody needs it any more, whatever the reason.
func TestInterest(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		h := newHouse(t, driver, engine.Settings{Retention: engine.Interest})
		expect := func(what string, seqs ...uint64) {
			t.Helper()
			if err := h.stream.Barrier(context.Background()); err != nil {
				t.Fatal(err)
			}
			var got []uint64
			for seq := range h.stream.State().Last {
				if h.has(seq + 1) {
					got = append(got, seq+1)
				}
			}
			if !slices.Equal(got, seqs) {
				t.Errorf("%s: %v are left, want %v", what, got, seqs)
			}
		}
		all := h.consumer("all", engine.ConsumerSettings{Ack: engine.AckAllBelow})
		a := h.consumer("a", engine.ConsumerSettings{Filters: []string{"a"}})
		none := h.consumer("none", engine.ConsumerSettings{Ack: engine.AckNone, Volatile: true})
		h.publish("a", "b", "a", "b", "a")
		h.expect(none, 4, 1, 2, 3, 4)
		h.expect(all, 5, 1, 2, 3, 4, 5)
		h.expect(a, 5, 1, 3, 5)
		h.settle(all, engine.Ack, 4)
		expect("acknowledged by one", 1, 3, 5)
		h.settle(a, engine.Ack, 3)
		expect("acknowledged by the other", 1, 5)
		if err := a.Delete(context.Background()); err != nil {
			t.Fatal(err)
		}
		expect("the other is gone", 5)
		h.settle(all, engine.Ack, 5)
		expect("delivery is to come", 5)
		h.expect(none, 1, 5)
		expect("delivered")
	})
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

func TestConsumersAndPurges(t *testing.T) {
	purge := func(h *house, p engine.Purge) {
		h.Helper()
		if _, err := h.stream.Purge(context.Background(), p); err != nil {
			h.Fatal(err)
		}
	}
	for _, test := range []struct {
		name           string
		purge          engine.Purge
		all, a         engine.Position // what was delivered
		allLeft, aLeft uint64
		events         int
	}{
		{"everything", engine.Purge{}, engine.Position{Consumer: 2, Stream: 6}, engine.Position{Consumer: 1, Stream: 6}, 0, 0, 0},
		{"below 4", engine.Purge{Before: 4}, engine.Position{Consumer: 2, Stream: 3}, engine.Position{Consumer: 1, Stream: 3}, 3, 1, 0},
		{"but the last", engine.Purge{Keep: 1}, engine.Position{Consumer: 2, Stream: 5}, engine.Position{Consumer: 1, Stream: 5}, 1, 0, 0},
		{"beyond the end", engine.Purge{Before: 10}, engine.Position{Consumer: 2, Stream: 9}, engine.Position{Consumer: 1, Stream: 9}, 0, 0, 0},
		{"one subject", engine.Purge{Filter: "a"}, engine.Position{Consumer: 2, Stream: 2}, engine.Position{Consumer: 1, Stream: 6}, 2, 0, 2},
		{"most of one subject", engine.Purge{Filter: "a", Keep: 1}, engine.Position{Consumer: 2, Stream: 2}, engine.Position{Consumer: 1, Stream: 4}, 3, 1, 2},
		{"another subject", engine.Purge{Filter: "b"}, engine.Position{Consumer: 2, Stream: 2}, engine.Position{Consumer: 1, Stream: 1}, 2, 2, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := newHouse(t, "memory", engine.Settings{})
			h.publish("a", "b", "a", "b", "a", "b")
			all := h.consumer("all", engine.ConsumerSettings{})
			a := h.consumer("a", engine.ConsumerSettings{Filters: []string{"a"}})
			h.expect(all, 2, 1, 2)
			h.expect(a, 1, 1)
			purge(h, test.purge)
			if state := all.State(); state.Delivered != test.all || state.Remaining != test.allLeft {
				t.Errorf("all: %+v", state)
			}
			if state := a.State(); state.Delivered != test.a || state.Remaining != test.aLeft {
				t.Errorf("a: %+v", state)
			}
			if err := h.stream.Barrier(context.Background()); err != nil {
				t.Fatal(err)
			}
			for range test.events {
				if e := <-h.front.events; e.Kind != engine.Disappeared {
					t.Errorf("%+v", e)
				}
			}
			if len(h.front.events) > 0 {
				t.Errorf("another event: %+v", <-h.front.events)
			}
		})
	}
}

// A consumer goes on elsewhere as it would have here.
func TestConsumerBackup(t *testing.T) {
	from, to := newHouse(t, "memory", engine.Settings{}), newHouse(t, "memory", engine.Settings{})
	to.clock.Advance(time.Hour)
	settings := engine.ConsumerSettings{AckWait: 2 * time.Hour, MaxDeliver: 2}
	for _, h := range []*house{from, to} {
		h.publish("a", "a", "a", "a", "a", "a")
	}
	c := from.consumer("c", settings)
	from.expect(c, 5, 1, 2, 3, 4, 5)
	from.settle(c, engine.Nak, 2, 4)
	from.expect(c, 2, 2, 4)
	from.settle(c, engine.Nak, 4)
	from.settle(c, engine.Ack, 1)
	backup := c.Backup(4)
	if want := (engine.ConsumerBackup{
		Delivered: engine.Position{Consumer: 7, Stream: 4}, Floor: engine.Position{Consumer: 1, Stream: 1},
		Unsettled: []engine.Unsettled{
			{Seq: 2, Position: 2, Given: from.clock.Now(), Attempts: 2},
			{Seq: 3, Position: 3, Given: from.clock.Now(), Attempts: 1},
			{Seq: 4, Position: 4, Given: from.clock.Now(), Attempts: 2, GivenUp: true},
		},
	}); fmt.Sprint(backup) != fmt.Sprint(want) {
		t.Fatalf("%+v, want %+v", backup, want)
	}
	backup.Unsettled = append(backup.Unsettled, engine.Unsettled{Seq: 9, Position: 1, Attempts: 1}, engine.Unsettled{Seq: 3, Position: 4, Attempts: 7}, engine.Unsettled{})
	d, err := to.stream.RestoreConsumer(context.Background(), "d", settings, nil, backup)
	if err != nil {
		t.Fatal(err)
	}
	state := d.State()
	if state.Pending != 2 || state.Repeated != 2 || state.Floor != backup.Floor || state.Delivered != backup.Delivered || state.Remaining != 2 {
		t.Errorf("%+v", state)
	}
	to.expect(d, 5, 5, 6)
	to.pass(time.Hour, d)
	to.expect(d, 5, 3)
	to.event(engine.Exhausted, d, 2)
}

// What nobody could deal with is not lost: it stays until the front says that it is elsewhere.
func TestDeadLetters(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		h := newHouse(t, driver, engine.Settings{Retention: engine.WorkQueue})
		h.publish("a", "a", "a")
		c := h.consumer("c", engine.ConsumerSettings{MaxDeliver: 1, DeadLetters: true})
		h.expect(c, 3, 1, 2, 3)
		h.settle(c, engine.Term, 1)
		h.settle(c, engine.Nak, 2)
		h.settle(c, engine.Ack, 3)
		h.event(engine.Terminated, c, 1)
		h.event(engine.Exhausted, c, 2)
		h.settle(c, engine.Ack, 1, 2)
		h.restart()
		c = h.stream.Consumer("c")
		h.event(engine.Terminated, c, 1)
		if e := h.event(engine.Exhausted, c, 2); e.Attempts != 1 || e.Position != 2 {
			t.Errorf("%+v", e)
		}
		for left, seq := range []uint64{2, 1} {
			if state := h.stream.State(); state.Messages != uint64(2-left) {
				t.Errorf("%+v", state)
			}
			c.Buried(seq)
			if err := h.stream.Barrier(context.Background()); err != nil {
				t.Fatal(err)
			}
		}
		if state := h.stream.State(); state.Messages != 0 {
			t.Errorf("%+v", state)
		}
		h.publish("a", "a")
		h.expect(c, 2, 4, 5)
		h.settle(c, engine.Term, 4)
		h.settle(c, engine.Nak, 5)
		settings := c.Settings()
		settings.DeadLetters = false
		if err := c.Update(context.Background(), settings, nil); err != nil {
			t.Fatal(err)
		}
		if state := h.stream.State(); state.Messages != 1 || state.First != 5 {
			t.Errorf("without dead letters: %+v", state)
		}
	})
}

// A consumer goes on when its store does, with what the store knows of it.
func TestConsumerAfterTrouble(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		h := newHouse(t, driver, engine.Settings{Retention: engine.WorkQueue})
		h.publish("a", "a", "a", "a")
		c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour})
		volatile := h.consumer("v", engine.ConsumerSettings{Ack: engine.AckNone, Volatile: true, Filters: []string{"b"}})
		h.expect(volatile, 1)
		h.expect(c, 3, 1, 2, 3)
		h.settle(c, engine.Ack, 1)
		h.power.weak.Store(true)
		durable := make(chan error, 1)
		c.Settle(engine.Answer{Seq: 2}, func(err error) { durable <- err })
		if err := <-durable; !errors.Is(err, engine.ErrStopped) {
			t.Errorf("confirmed with %v", err)
		}
		if e := <-h.front.events; e.Kind != engine.Stopped {
			t.Errorf("%+v", e)
		}
		if err := c.Take(context.Background(), 1, new(engine.Page)); !errors.Is(err, engine.ErrStopped) {
			t.Errorf("took from a stream that has stopped: %v", err)
		}
		h.power.weak.Store(false)
		for len(h.front.events) == 0 {
			h.clock.Advance(100 * time.Millisecond)
			time.Sleep(time.Millisecond) // time for others; the loop ends by what they do
		}
		if e := <-h.front.events; e.Kind != engine.Resumed {
			t.Errorf("%+v", e)
		}
		h.clock.Advance(2 * time.Hour)
		h.expect(c, 5, 2, 3, 4)
		h.settle(c, engine.Ack, 2, 3, 4)
		if state := h.stream.State(); state.Messages != 0 {
			t.Errorf("%+v", state)
		}
		h.publish("b")
		for got := (*engine.Consumer)(nil); got != volatile; got = <-h.front.ready {
			continue
		}
		h.expect(volatile, 1, 5)
	})
}

// A message that cannot be read holds up nobody.
func TestConsumerPassesDamage(t *testing.T) {
	h := newHouse(t, "memory", engine.Settings{Retention: engine.WorkQueue})
	h.publish("a", "a", "a", "a")
	c := h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour})
	h.power.worn.Store(2)
	h.expect(c, 5, 1, 3, 4)
	h.power.worn.Store(3)
	h.settle(c, engine.Nak, 3, 4)
	h.expect(c, 5, 4)
	h.settle(c, engine.Ack, 1, 4)
	if state := h.stream.State(); state.Messages != 2 || c.State().Pending != 0 {
		t.Errorf("%+v, %+v", state, c.State())
	}
}
