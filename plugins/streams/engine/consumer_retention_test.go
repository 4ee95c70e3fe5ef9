package engine_test

import (
	"context"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// In a work queue a message goes with its acknowledgement and stays otherwise, for another consumer too.
func TestWorkQueue(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := newFixture(t, driver, engine.Settings{Retention: engine.WorkQueue})
		h.publish("a", "a", "b", "a")
		c := h.consumer("c", engine.ConsumerSettings{Filters: []string{"a"}, MaxDeliver: 1})
		h.expect(c, 5, 1, 2, 4)
		h.ack(c, engine.Ack, 2)
		h.ack(c, engine.Nak, 4)
		h.event(engine.Exhausted, c, 4)
		h.ack(c, engine.Term, 1)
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
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := newFixture(t, driver, engine.Settings{Retention: engine.Interest})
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
		h.ack(all, engine.Ack, 4)
		expect("acknowledged by one", 1, 3, 5)
		h.ack(a, engine.Ack, 3)
		expect("acknowledged by the other", 1, 5)
		if err := a.Delete(context.Background()); err != nil {
			t.Fatal(err)
		}
		expect("the other is gone", 5)
		h.ack(all, engine.Ack, 5)
		expect("delivery is to come", 5)
		h.expect(none, 1, 5)
		expect("delivered")
	})
}

func TestConsumersAndPurges(t *testing.T) {
	t.Parallel()
	purge := func(h *fixture, p engine.Purge) {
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
			h := newFixture(t, "memory", engine.Settings{})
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
				if e := <-h.frontend.events; e.Kind != engine.Disappeared {
					t.Errorf("%+v", e)
				}
			}
			if len(h.frontend.events) > 0 {
				t.Errorf("another event: %+v", <-h.frontend.events)
			}
		})
	}
}

// What nobody could deal with is not lost: it stays until the frontend says that it is elsewhere.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := newFixture(t, driver, engine.Settings{Retention: engine.WorkQueue})
		h.publish("a", "a", "a")
		c := h.consumer("c", engine.ConsumerSettings{MaxDeliver: 1, DeadLetters: true})
		h.expect(c, 3, 1, 2, 3)
		h.ack(c, engine.Term, 1)
		h.ack(c, engine.Nak, 2)
		h.ack(c, engine.Ack, 3)
		h.event(engine.Terminated, c, 1)
		h.event(engine.Exhausted, c, 2)
		h.ack(c, engine.Ack, 1, 2)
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
			c.DeadLettered(seq)
			if err := h.stream.Barrier(context.Background()); err != nil {
				t.Fatal(err)
			}
		}
		if state := h.stream.State(); state.Messages != 0 {
			t.Errorf("%+v", state)
		}
		h.publish("a", "a")
		h.expect(c, 2, 4, 5)
		h.ack(c, engine.Term, 4)
		h.ack(c, engine.Nak, 5)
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

func TestForwardOutsideOfItsFilterIsKeptAcrossARestart(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{Retention: engine.Interest})
	h.consumer("volatile", engine.ConsumerSettings{Volatile: true})
	c := h.consumer("forward", engine.ConsumerSettings{Filters: []string{"a"}})
	h.publish("other", "a")
	h.expect(c, 1, 2)
	edited := engine.ConsumerSettings{Filters: []string{"b"}, FormerFilters: []string{"a"}}
	if err := c.Update(t.Context(), edited, nil); err != nil {
		t.Fatal(err)
	}
	h.restart()
	if h.has(1) || !h.has(2) {
		t.Errorf("after a restart: %+v", h.stream.State())
	}
}
