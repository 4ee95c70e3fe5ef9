package engine_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

func liveConsumer(t *testing.T, stream engine.Settings, settings engine.ConsumerSettings) (*fixture, *engine.Consumer) {
	t.Parallel()
	h := newFixture(t, "memory", stream)
	c := h.consumer("C", settings)
	c.EnableLive()
	h.expect(c, 9)
	return h, c
}

func TestLiveConsumerGetsRemovedMessagesInOrder(t *testing.T) {
	h, c := liveConsumer(t, engine.Settings{MaxPerSubject: 1}, engine.ConsumerSettings{Filters: []string{"a", "b", "c"}})
	h.publish("a", "b", "other", "c", "b", "a", "other")
	h.expect(c, 2, 1, 2)
	h.expect(c, 9, 4, 5, 6)
	if s := c.State(); s.Pending != 3 || s.Remaining != 0 || s.Delivered.Consumer != 5 {
		t.Errorf("%+v", s)
	}
}

func TestLiveConsumerIsWokenForAMessageThatLeftInItsOwnBatch(t *testing.T) {
	h, c := liveConsumer(t, engine.Settings{MaxMessages: 1}, engine.ConsumerSettings{Filters: []string{"a"}})
	b := new(engine.Batch)
	b.Add([]byte("a"), nil, []byte("value"), nil)
	b.Add([]byte("other"), nil, nil, nil)
	h.stream.Append(b)
	<-h.frontend.ready
	if d := h.fetch(c, 9).Deliveries; len(d) != 1 || string(d[0].Payload) != "value" {
		t.Errorf("%+v", d)
	}
}

func TestHaltedConsumerGetsOnlyWhatIsStored(t *testing.T) {
	h, c := liveConsumer(t, engine.Settings{MaxPerSubject: 1}, engine.ConsumerSettings{})
	h.publish("a", "a")
	c.Halt()
	h.publish("a", "a")
	h.expect(c, 9, 4)
}

func TestConsumerThatFallsBehindRetainsNothing(t *testing.T) {
	h, c := liveConsumer(t, engine.Settings{MaxPerSubject: 1}, engine.ConsumerSettings{})
	for range 20 {
		h.frontend.publish(t, h.stream, "a", strings.Repeat("x", 512<<10))
	}
	h.expect(c, 99, 20)
}
