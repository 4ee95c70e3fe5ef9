package schedule

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
)

func TestOutcomeAfterCloseArmsNoTimer(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_700_000_000, 0)
	manual := clocktest.NewAt(now)
	wheel := clock.NewWheel(manual)
	defer wheel.Close()
	server := &env.Server{Wheel: wheel, Time: timebase.Of(manual)}
	s := New(&env.Stream{Server: server, Log: slog.New(slog.DiscardHandler)}, nil)
	firing := &Entry{subject: "a", seq: 1, due: now.Add(time.Hour)}
	s.add(firing)
	s.popDue(firing.due)

	s.Close()
	s.Committed(firing, errors.New("the stream is deleted"))
	s.add(&Entry{subject: "b", seq: 2, due: firing.due})
	if s.timer.Armed() {
		t.Error("a closed scheduler will fire again")
	}
}
