package turns

import (
	"math/rand/v2"
	"testing"
	"time"
)

// link is a first-in, first-out resource that two flows keep busy.
type link struct {
	Scheduler[int, int]
	size      int // of a write
	random    *rand.Rand
	now, free time.Duration
	inFlight  []linkWrite
}

type linkWrite struct {
	flow           int
	admitted, done time.Duration
}

func newLink(size int) *link {
	return &link{Limit: 24 << 20, size: size, random: rand.New(rand.NewPCG(3, 4))}
}

// run returns the rate in MB/s, and the longest time of a write. The latency varies by a tenth.
func (l *link) run(period, latency time.Duration, megabytesPerSecond int) (rate float64, longest time.Duration) {
	admit := func(flow int) {
		l.free = max(l.free, l.now) + time.Duration(l.size/megabytesPerSecond)*time.Microsecond
		jitter := time.Duration(l.random.Int64N(int64(latency / 10)))
		l.inFlight = append(l.inFlight, linkWrite{flow, l.now, l.free + latency + jitter})
	}
	for end := l.now + period; l.now < end; {
		for flow := range 2 {
			for !l.Holds(flow) {
				admitted := l.Offer(flow, l.size, flow)
				if admitted {
					admit(flow)
				}
			}
		}
		w := l.inFlight[0]
		l.inFlight = l.inFlight[1:]
		l.now = max(l.now, w.done)
		longest = max(longest, l.now-w.admitted)
		rate += float64(l.size) / 1e6 / period.Seconds()
		l.Done(w.flow, l.size, l.now-w.admitted)
		for flow, ok := l.Next(); ok; flow, ok = l.Next() {
			admit(flow)
		}
	}
	return rate, longest
}

func TestWindowFollowsALatencyThatRisesAndFalls(t *testing.T) {
	t.Parallel()
	for _, size := range []int{100_000, 500_000} {
		for _, latency := range []time.Duration{40 * time.Millisecond, 200 * time.Millisecond} {
			l := newLink(size)
			_, usual := l.run(time.Second, time.Millisecond, 80)
			l.run(15*latency, latency, 80)
			rate, longest := l.run(time.Minute, latency, 80)
			if rate < 72 || longest > delayFactor*latency {
				t.Errorf("%d bytes at %v: %.0f of 80 MB/s, and a write takes %v", size, latency, rate, longest)
			}
			l.run(time.Minute, time.Millisecond, 80)
			_, longest = l.run(time.Second, time.Millisecond, 80)
			if longest > 2*usual {
				t.Errorf("%d bytes after %v: a write takes %v, and %v before", size, latency, longest, usual)
			}
		}
	}
}

func TestALastingFloodDoesNotLengthenTheQueueOfANarrowLink(t *testing.T) {
	t.Parallel()
	l := newLink(100_000)
	l.run(time.Second, time.Millisecond, 100)
	rate, longest := l.run(2*time.Minute, time.Millisecond, 10) // the minimum window takes 110 ms
	if rate < 9.9 || longest > 125*time.Millisecond {
		t.Errorf("%.1f of 10 MB/s, and a write takes %v", rate, longest)
	}
}

func TestOnePauseDoesNotLengthenTheQueue(t *testing.T) {
	t.Parallel()
	l := newLink(500_000)
	_, usual := l.run(time.Second, time.Millisecond, 100)
	l.now += 8 * time.Second
	l.run(time.Millisecond, time.Millisecond, 100) // completes the writes that the pause has held
	_, longest := l.run(time.Second, time.Millisecond, 100)
	if longest > usual*5/4 {
		t.Errorf("a write takes %v, and %v before", longest, usual)
	}
}
