package engine_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/timeline"
)

func TestTimestampsTellAgesAfterAnyJumps(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		duration := func() int64 { return random.Int64N(int64(time.Hour) >> random.IntN(30)) }
		var line timeline.Timeline
		now := timeline.Instant{Time: 1e18, Wall: 1e18}
		last, stored := int64(0), make(map[int64]int64)
		for step := range 500 {
			elapsed := duration()
			now.Time += elapsed
			now.Wall += elapsed
			if random.IntN(5) == 0 {
				forward, back := duration(), duration()
				now.Wall += forward - back
			}
			stamp, _ := line.Next(now, last)
			if stamp <= last || stamp < now.Wall || !timeline.Near(line.TimeOf(stamp), now.Time) {
				t.Fatalf("seed %d, step %d: %d follows %d at %+v in %+v", seed, step, stamp, last, now, line)
			}
			if random.IntN(4) > 0 { // the others are refused
				last = stamp
				stored[stamp] = line.TimeOf(stamp)
			}
		}
		for stamp, original := range stored {
			at := line.TimeOf(stamp)
			if at < original || line.StampAt(at) < stamp || line.StampAt(at-1) >= stamp {
				t.Fatalf("seed %d: %d of %d is at %d in %+v", seed, stamp, original, at, line)
			}
		}
	}
}

func TestAForeignTimestampInTheFutureAgesNothing(t *testing.T) {
	t.Parallel()
	const now, future = int64(1e18), int64(1e18 + time.Hour)
	mirrored, upgraded := timeline.Timeline{Reached: true}, timeline.Timeline{}
	mirrored.Adopt(timeline.Instant{Time: now, Wall: now}, 0, future)
	for _, line := range []timeline.Timeline{mirrored, upgraded} {
		last, _ := line.Next(timeline.Instant{Time: now, Wall: now}, future)
		if got := line.Resume(now, last); got != now {
			t.Errorf("%+v resumes %v late", line, time.Duration(got-now))
		}
	}
}

func TestCorrectingASlowClockDuringAStopAgesNothing(t *testing.T) {
	t.Parallel()
	const last, now = int64(1e18), int64(1e18 + time.Minute)
	line := timeline.Timeline{Reached: true, Offset: int64(1000 * time.Hour)}
	for _, wall := range []int64{now, now - line.Offset} {
		if got := line.Resume(wall, last); got != now {
			t.Errorf("at %d, it resumes %v late", wall, time.Duration(got-now))
		}
	}
}
