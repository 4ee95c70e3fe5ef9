package engine_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

func TestConsumer(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := newFixture(t, driver, engine.Settings{})
		h.publish("a.1", "a.2", "b.1", "a.1", "b.2")
		c := h.consumer("c", engine.ConsumerSettings{Filters: []string{"a.*"}, AckWait: time.Hour})
		page := h.fetch(c, 2)
		if len(page.Deliveries) != 2 || !page.More {
			t.Fatalf("took %d, more: %v", len(page.Deliveries), page.More)
		}
		d := page.Deliveries[1]
		if d.Seq != 2 || d.Position != 2 || d.Attempts != 1 || d.Remaining != 1 || string(d.Subject) != "a.2" || string(d.Payload) != "body of a.2" {
			t.Errorf("delivery %+v", d)
		}
		h.expect(c, 10, 4)
		h.publish("b.1", "a.3")
		if got := <-h.frontend.ready; got != c {
			t.Errorf("%v is ready", got)
		}
		h.ack(c, engine.Nak, 2)
		h.ack(c, engine.Ack, 1)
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
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	waiting := make(map[*engine.Consumer]string)
	for i := range 20 {
		filter := fmt.Sprint("a.", i)
		c := h.consumer(fmt.Sprint("c", i), engine.ConsumerSettings{Filters: []string{filter}, Ack: engine.AckNone, Volatile: true})
		waiting[c] = filter
		h.expect(c, 1)
	}
	for i := range 20 {
		h.publish(fmt.Sprint("a.", i))
		c := <-h.frontend.ready
		if waiting[c] != fmt.Sprint("a.", i) {
			t.Fatalf("a.%d woke who waits for %q", i, waiting[c])
		}
		h.expect(c, 1, uint64(i+1))
	}
}

// Who waits for messages gets them without the store being asked.
func TestTail(t *testing.T) {
	t.Parallel()
	if !fastpath.Enabled("tail-cache") {
		t.Skip("the cache is turned off")
	}
	h := newFixture(t, "memory", engine.Settings{})
	a := h.consumer("a", engine.ConsumerSettings{})
	b := h.consumer("b", engine.ConsumerSettings{Filters: []string{"b"}})
	h.expect(a, 1)
	h.expect(b, 1)
	for seq := uint64(1); seq < 100; seq += 3 {
		reads := h.faults.reads.Load()
		h.publish("a")
		<-h.frontend.ready
		page := h.fetch(a, 1)
		if d := page.Deliveries[0]; d.Seq != seq || string(d.Payload) != "body of a" {
			t.Fatalf("delivery %+v", d)
		}
		if h.faults.reads.Load() != reads {
			t.Fatalf("the store was asked for %d", seq)
		}
		h.publish("b", "a")
		<-h.frontend.ready
		<-h.frontend.ready
		h.expect(a, 5, seq+1, seq+2)
		h.expect(b, 5, seq+1)
	}
}

func TestConsumerStarts(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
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

func TestConsumerIsFull(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	h.publish("a", "a", "a", "a", "a")
	c := h.consumer("c", engine.ConsumerSettings{MaxPending: 2})
	h.expect(c, 5, 1, 2)
	h.ack(c, engine.Nak, 1)
	<-h.frontend.ready
	h.expect(c, 5, 1)
	h.ack(c, engine.Ack, 1)
	<-h.frontend.ready
	h.expect(c, 5, 3)
	settings := c.Settings()
	settings.MaxPending = 3
	if err := c.Update(context.Background(), settings, nil); err != nil {
		t.Fatal(err)
	}
	<-h.frontend.ready
	h.expect(c, 5, 4)
}
