package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// steppedClock stands still but for steps, which may go back.
type steppedClock struct {
	*clocktest.Manual
	offset atomic.Int64
}

func (c *steppedClock) Now() time.Time { return c.Manual.Now().Add(time.Duration(c.offset.Load())) }

func TestTimesIncreaseAcrossRestartsAndClockSteps(t *testing.T) {
	t.Parallel()
	ctx, wall, f := context.Background(), &steppedClock{Manual: clocktest.New()}, newFrontend()
	options := engine.Options{Stores: storeSet{"main": openStore(t, "file", t.TempDir())}, Clock: wall}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	e, err := engine.Open(ctx, options)
	must(err)
	s, err := e.Create(ctx, engine.Name{Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
	must(err)
	last := int64(0)
	for round := range 6 {
		b := &engine.Batch{Whole: round%2 == 1}
		for range 3 {
			b.Add([]byte("a"), nil, nil, nil)
		}
		s.Append(b)
		for _, m := range (<-f.settled).Messages {
			if m.Outcome.Time <= last {
				t.Errorf("round %d: %+v follows a message of time %d", round, m.Outcome, last)
			}
			last = m.Outcome.Time
		}
		switch round { // the last time has to outlive its message
		case 2:
			must(s.Remove(ctx, s.State().Last, false))
		case 3:
			_, err := s.Purge(ctx, engine.Purge{})
			must(err)
		}
		must(e.Close(ctx))
		wall.offset.Add(-int64(time.Hour))
		e, err = engine.Open(ctx, options)
		must(err)
		s = e.Recovered()[0]
		s.Adopt(f)
	}
	must(e.Close(ctx))
}
