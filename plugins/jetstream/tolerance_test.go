package jetstream

import (
	"slices"
	"testing"
	"time"
)

func TestTolerance(t *testing.T) {
	t.Parallel()
	const quick, slow, stuck = time.Millisecond, 10 * time.Millisecond, time.Second
	for _, c := range []struct {
		waits []time.Duration
		lasts bool
	}{
		{nil, true},
		{[]time.Duration{slow}, false},
		{[]time.Duration{quick, slow}, true},
		{[]time.Duration{quick, slow, slow}, false},
		{[]time.Duration{quick, stuck}, false},
		{append(slices.Repeat([]time.Duration{quick}, rareAfter), stuck), true},
		{append(slices.Repeat([]time.Duration{quick}, rareAfter), stuck, slow), false},
	} {
		var p tolerance
		var now int64
		for _, took := range c.waits {
			p.note(now, took)
			now += int64(took)
		}
		if p.lasts(now) != c.lasts || !p.lasts(now+int64(toleranceAfter*stuck)) {
			t.Errorf("after %v at %d: clients wait again from %d on", c.waits, now, p.from.Load())
		}
	}
}
