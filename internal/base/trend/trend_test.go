package trend

import (
	"testing"
	"time"
)

func minute(n int) time.Time { return time.Date(2030, 1, 1, 0, n, 0, 0, time.UTC) }

func TestAnIncreaseLeavesItsWindowAndSurvivesARestartOfTheCounter(t *testing.T) {
	t.Parallel()
	var c Counters[string]
	steps := []struct{ reading, want uint64 }{{0, 0}, {5, 5}, {5, 5}, {7, 7}, {1, 3}, {1, 3}, {1, 1}, {1, 0}}
	for i, step := range steps {
		c.Observe(minute(i), map[string]uint64{"a": step.reading})
		if got := c.Increase("a", 3*time.Minute); got != step.want {
			t.Errorf("minute %d: the increase is %d, want %d", i, got, step.want)
		}
	}
}

func TestABurstDoesNotKeepRising(t *testing.T) {
	t.Parallel()
	var c Counters[string]
	for i := range 6 {
		c.Observe(minute(i), map[string]uint64{"burst": 1000, "steady": uint64(i + 1)})
	}
	if c.KeepsRising("burst", 2*time.Minute, 3) || !c.KeepsRising("steady", 2*time.Minute, 3) {
		t.Error("only the steady counter keeps rising")
	}
}

func TestFrequentObservationsKeepFewSamples(t *testing.T) {
	t.Parallel()
	var c Counters[string]
	for i := range 7200 {
		c.Observe(minute(0).Add(time.Duration(i)*time.Second), map[string]uint64{"a": uint64(i)})
	}
	if n := len(c.byKey["a"].total); n > int(MaxWindow/resolution)+2 {
		t.Errorf("%d samples", n)
	}
	if got := c.Increase("a", MaxWindow); got < 890 || got > 900 {
		t.Errorf("the increase is %d, want about 900", got)
	}
}

func TestALevelStartsAnewAfterItWasLow(t *testing.T) {
	t.Parallel()
	var l Levels[string]
	for i, step := range []struct {
		value, growth uint64
		lasted        int
	}{{10, 0, 0}, {15, 5, 1}, {8, 0, 2}, {0, 0, 0}, {50, 0, 0}, {60, 10, 1}, {60, 10, 2}, {60, 0, 3}} {
		values := map[string]uint64{"a": step.value}
		if step.value == 0 {
			values = nil
		}
		l.Observe(minute(i), values)
		growth, lasted := l.Growth("a", 2*time.Minute), l.Lasted("a")
		if growth != step.growth || lasted != time.Duration(step.lasted)*time.Minute {
			t.Errorf("minute %d: a growth of %d after %v, want %+v", i, growth, lasted, step)
		}
	}
}

func TestALevelBelowItsPeakHasNoGrowth(t *testing.T) {
	t.Parallel()
	var l Levels[string]
	for i, step := range []struct{ value, growth uint64 }{{10, 0}, {90, 80}, {80, 0}, {70, 0}, {71, 0}, {95, 85}} {
		l.Observe(minute(i), map[string]uint64{"a": step.value})
		if got := l.Growth("a", 10*time.Minute); got != step.growth {
			t.Errorf("minute %d: the growth is %d, want %d", i, got, step.growth)
		}
	}
}
