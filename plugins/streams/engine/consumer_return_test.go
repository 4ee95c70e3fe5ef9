package engine_test

import (
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

func TestReturnAfterOneHasLeftTheStream(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{MaxMessages: 3})
	h.publish("a", "b", "c")
	c := h.consumer("c", engine.ConsumerSettings{Ack: engine.AckNone})
	h.expect(c, 3, 1, 2, 3)
	h.publish("d")
	c.Return([]uint64{1, 2, 3})
	h.expect(c, 3, 2, 3, 4)
}
