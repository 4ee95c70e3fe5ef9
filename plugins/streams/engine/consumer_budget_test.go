package engine_test

import (
	"context"
	"slices"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// interrupted is a selector that calls meanwhile between the plan of a fetch and its result.
type interrupted struct {
	bySubject
	meanwhile func()
}

func (s interrupted) Select(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) (int, error) {
	s.meanwhile()
	return s.bySubject.Select(ctx, records, verdicts)
}

func TestConcurrentFetchesDoNotSpendTheSameRoomForHeldMessages(t *testing.T) {
	t.Parallel()
	const messages, affordable, guaranteed = 700, 600, 256
	h := newFixture(t, "file", engine.Settings{})
	h.budgets = new(budget.Table)
	h.budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Memory: 100 << 10} })
	h.restart()
	h.publish(slices.Repeat([]string{"hot.ok"}, messages)...)
	settings := engine.ConsumerSettings{}
	early, late := h.consumer("early", settings), h.consumer("late", settings)
	early.SetSelector(bySubject{keyed: true})
	late.SetSelector(interrupted{bySubject{keyed: true}, func() { h.fetch(early, messages) }})

	h.expect(late, messages, 1)
	h.expect(early, messages)
	if held := early.State().Held + late.State().Held; held < affordable || held > affordable+guaranteed {
		t.Errorf("%d messages are held, want %d to %d", held, affordable, affordable+guaranteed)
	}
	for seq := uint64(1); seq < messages; seq++ {
		h.ack(late, engine.Ack, seq)
		h.expect(late, messages, seq+1)
	}
}
