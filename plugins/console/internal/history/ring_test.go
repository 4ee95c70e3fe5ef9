package history

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/trellismq/trellis/core/clock"
)

func TestRingHasTheLastHourHoweverLongItRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ring := New(clock.System(), func() Sample { // a server that gets 50 messages a second
			return Sample{InMsgs: time.Since(began).Milliseconds() / 20}
		})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go ring.Record(ctx)
		for _, age := range []time.Duration{0, 25 * time.Second, Span, Span + 5*time.Second, 30*Span + 7*time.Second} {
			time.Sleep(time.Until(began.Add(age)))
			synctest.Wait()
			for _, asked := range []time.Duration{0, time.Minute, Span} {
				samples, err := ring.Samples(Request{Seconds: int(asked.Seconds())})
				if err != nil {
					t.Fatal(err)
				}
				checkSamples(t, samples, age, min(asked, age))
			}
		}
	})
}

// checkSamples requires that samples cover a time up to the server's age, without a gap.
func checkSamples(t *testing.T, samples []Sample, age, covered time.Duration) {
	t.Helper()
	first, last := samples[0].At, samples[len(samples)-1].At
	oldest := (age - covered).Seconds()
	if last != age.Seconds() || first < oldest || first >= oldest+Interval.Seconds() {
		t.Errorf("at %v, the samples of %v go from %v to %v", age, covered, first, last)
	}
	for i, s := range samples[1:] {
		seconds := s.At - samples[i].At
		if seconds <= 0 || seconds > Interval.Seconds() || float64(s.InMsgs-samples[i].InMsgs) != 50*seconds {
			t.Errorf("at %v, %+v follows %+v", age, s, samples[i])
		}
	}
}

func TestRingRefusesATimeThatItCannotCover(t *testing.T) {
	t.Parallel()
	ring := New(clock.System(), func() Sample { return Sample{} })
	for _, seconds := range []int{-1, 3601} {
		if _, err := ring.Samples(Request{Seconds: seconds}); err == nil {
			t.Errorf("it accepts %d seconds", seconds)
		}
	}
}

// The samples are an array inside the ring, so this is all the memory that it ever takes.
func TestRingTakesFarLessThanAMebibyte(t *testing.T) {
	t.Parallel()
	if size := unsafe.Sizeof(Ring{}); size > 64<<10 {
		t.Errorf("it takes %d bytes", size)
	}
}
