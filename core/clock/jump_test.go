package clock_test

import (
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/clocktest"
)

// jumping is a clock that moves by a minute right before the first short wait begins.
type jumping struct {
	*clocktest.Manual
	once sync.Once
}

func (j *jumping) After(d time.Duration) (<-chan time.Time, func()) {
	if d <= time.Minute {
		j.once.Do(func() { j.Advance(time.Minute) })
	}
	return j.Manual.After(d)
}

func TestTimeThatPassesBeforeTheWaitCounts(t *testing.T) {
	w := clock.NewWheel(&jumping{Manual: clocktest.New()})
	defer w.Close()
	fired := make(chan struct{})
	w.Arm(new(clock.Timer), time.Minute, func(time.Time) { close(fired) })
	select {
	case <-fired:
	case <-time.After(10 * time.Second):
		t.Error("the wheel sleeps on")
	}
}
