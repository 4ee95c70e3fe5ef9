package engine_test

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/test/kit/footprint"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// backlogOf returns a fixture with a budget, whose messages take turns among so many keys.
func backlogOf(t *testing.T, messages, keys int) *fixture {
	h := newFixture(t, "file", engine.Settings{})
	batch := new(engine.Batch)
	for n := range messages {
		batch.Add(fmt.Append(nil, n%keys, ".ok"), nil, nil, nil)
	}
	h.stream.Append(batch)
	<-h.frontend.settled
	h.budgets = new(budget.Table)
	h.restart()
	return h
}

//nolint:paralleltest // it measures the heap
func TestHeldMessagesAreChargedWhatTheyUse(t *testing.T) {
	testsize.ExtendedOnly(t)
	for messages, keys := range map[int]int{6000: 1, 8000: 1000} {
		var h *fixture
		consumers := 0
		footprint.Check(t, fmt.Sprint(keys, " keys"), 6, func(a *budget.Account) (any, error) {
			if h == nil {
				h = backlogOf(t, messages, keys)
			}
			before := h.budgets.Usage()["A"].Memory
			consumers++
			c := h.consumer(fmt.Sprint(consumers), engine.ConsumerSettings{})
			c.SetSelector(bySubject{keyed: true})
			for more := true; more; {
				more = h.fetch(c, messages).More
			}
			if held := c.State().Held; int(held) != messages-keys {
				return nil, fmt.Errorf("%d messages are held", held)
			}
			h.ack(c, engine.Ack, 1)                         // waits for the writes
			a.Force(h.budgets.Usage()["A"].Memory - before) // the engine has a table of its own
			return c, nil
		})
	}
}
