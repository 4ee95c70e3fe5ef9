package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// scaleCase prepares a stream of size n, and returns an operation whose answer does not depend on n.
type scaleCase struct {
	name     string
	settings engine.Settings
	prepare  func(h *fixture, n int) (operation func())
}

// newScaleFixture returns a fixture that writes no checkpoints, whose work would be counted too.
func newScaleFixture(t *testing.T, settings engine.Settings) *fixture {
	stores := storeSet{"main": openStore(t, "memory", "")}
	h := &fixture{TB: t, clock: clocktest.New(), stores: stores, frontend: newEventFrontend()}
	var err error
	if h.engine, err = engine.Open(t.Context(), engine.Options{Stores: stores, Clock: h.clock}); err != nil {
		t.Fatal(err)
	}
	settings.Store = "main"
	if h.stream, err = h.engine.Create(t.Context(), engine.Name{Stream: "S"}, settings, nil, h.frontend); err != nil {
		t.Fatal(err)
	}
	return h
}

// addConsumers adds n consumers. The filter of each is made from a format and its number; "" means none.
func (h *fixture) addConsumers(n int, format string, then func(*engine.Consumer)) {
	for i := range n {
		settings := engine.ConsumerSettings{AckWait: time.Hour, Volatile: true}
		if format != "" {
			settings.Filters = []string{fmt.Sprintf(format, i)}
		}
		then(h.consumer(fmt.Sprint("c", i), settings))
	}
}

func (h *fixture) purge(p engine.Purge) {
	if _, err := h.stream.Purge(h.Context(), p); err != nil {
		h.Fatal(err)
	}
}

func (h *fixture) cycleConsumer(settings engine.ConsumerSettings) {
	c := h.consumer("temporary", settings)
	h.fetch(c, 1)
	if err := c.Delete(h.Context()); err != nil {
		h.Fatal(err)
	}
}

var scaleCases = []scaleCase{
	{"publish a new subject past waiting consumers", engine.Settings{}, func(h *fixture, n int) func() {
		h.publish("other")
		h.addConsumers(n/20, "tenant.%d.>", func(c *engine.Consumer) { c.EnableLive(); h.fetch(c, 1) })
		return func() { h.publish("tenant.7.new") }
	}},
	{"publish past inactive consumers", engine.Settings{}, func(h *fixture, n int) func() {
		h.addConsumers(n/20, "", func(*engine.Consumer) {})
		h.fetch(h.consumer("waiting", engine.ConsumerSettings{Filters: []string{"other"}}), 1)
		return func() { h.publish("a") }
	}},
	{"overwrite a key among consumers", engine.Settings{MaxPerSubject: 1}, func(h *fixture, n int) func() {
		h.fill(n, n)
		h.addConsumers(n/20, "*.%d", func(c *engine.Consumer) { h.fetch(c, 1) })
		return func() { h.publish("orders.7") }
	}},
	{"publish at the limit past inactive consumers", engine.Settings{MaxMessages: 100}, func(h *fixture, n int) func() {
		h.fill(1000, 10)
		h.addConsumers(n/20, "", func(c *engine.Consumer) { c.State() })
		h.fill(1000, 10) // their counts are dropped during these
		return func() { h.publish("a") }
	}},
	{"purge a key among consumers", engine.Settings{}, func(h *fixture, n int) func() {
		h.fill(n, n)
		h.addConsumers(n/20, "*.%d", func(c *engine.Consumer) { c.State() })
		return func() { h.purge(engine.Purge{Filter: "orders.7"}) }
	}},
	{"purge everything", engine.Settings{}, func(h *fixture, n int) func() {
		h.fill(n, n)
		return func() { h.purge(engine.Purge{}) }
	}},
	{"roll up everything", engine.Settings{}, func(h *fixture, n int) func() {
		h.fill(n, 2)
		h.consumer("c", engine.ConsumerSettings{}).State()
		return func() {
			h.frontend.tryPublish(h.stream, "a", "", func(m *engine.Message) { m.Rollup = engine.RollupOfAll })
		}
	}},
	{"create, fetch and delete a filtered consumer", engine.Settings{}, func(h *fixture, n int) func() {
		h.fill(n, 10)
		return func() { h.cycleConsumer(engine.ConsumerSettings{Filters: []string{"*.3"}}) }
	}},
	{"create, fetch and delete a consumer with interest", engine.Settings{Retention: engine.Interest},
		func(h *fixture, n int) func() {
			h.consumer("holder", engine.ConsumerSettings{})
			h.fill(n, 10)
			return func() { h.cycleConsumer(engine.ConsumerSettings{}) }
		}},
	{"watch all keys for updates", engine.Settings{}, func(h *fixture, n int) func() {
		h.fill(n, n)
		settings := engine.ConsumerSettings{Filters: []string{"orders.>"}, Start: engine.StartWithNew}
		return func() { h.cycleConsumer(settings) }
	}},
	{"list some subjects", engine.Settings{}, func(h *fixture, n int) func() {
		h.fill(n, n)
		return func() { h.stream.Subjects("*.7", func([]byte, uint64) bool { return true }) }
	}},
	{"read the second page of last messages", engine.Settings{}, func(h *fixture, n int) func() {
		h.fill(n, n)
		page := func(seq uint64) {
			q := engine.Lookup{Select: engine.LatestOfEach, Seq: seq, Messages: 10}
			if _, err := h.stream.Get(h.Context(), &q, new(storage.Frame)); err != nil {
				h.Fatal(err)
			}
		}
		page(1)
		return func() { page(11) }
	}},
}

// With ten times the messages, subjects and consumers, no operation visits more than three times as many of them.
func TestWorkDoesNotGrowWithTheStream(t *testing.T) {
	t.Parallel()
	for _, c := range scaleCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var steps [2]uint64
			for i, n := range []int{2000, 20_000} {
				h := newScaleFixture(t, c.settings)
				operation := c.prepare(h, n)
				before := h.stream.Steps()
				operation()
				steps[i] = h.stream.Steps() - before
				h.close()
			}
			// Purging from a block costs up to a step per row, so the larger stream may pay for a whole block.
			allowance := uint64(20)
			if c.name == "roll up everything" {
				allowance = 4096
			}
			if steps[1] > 3*steps[0]+allowance {
				t.Errorf("%d steps, and %d at ten times the size", steps[0], steps[1])
			}
		})
	}
}
