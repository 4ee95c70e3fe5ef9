package engine_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Nobody has to ask for messages whose time has come: the frontend is told.
func TestConsumerTimes(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	h.publish("a", "b")
	c := h.consumer("c", engine.ConsumerSettings{Backoff: []time.Duration{time.Second, time.Minute}, MaxDeliver: 3})
	h.expect(c, 5, 1, 2)
	h.ack(c, engine.Ack, 1)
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
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := newFixture(t, driver, engine.Settings{})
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
