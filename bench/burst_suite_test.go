package main

import (
	"slices"
	"testing"
	"time"
)

func TestBurstSuiteMeasuresEveryPath(t *testing.T) {
	checkSuite(t, "-burst -disable producer-pause -size 0.002 -run 4:1.16")
}

func TestBurstSuiteMeasuresRecoveryInEveryProtocol(t *testing.T) {
	checkSuite(t, "-burst -size 0.05 -run 1:3.1.KiB")
}

func TestRecoveryRowMarksWhatIsMissed(t *testing.T) {
	t.Parallel()
	const deadline = 10 * time.Second
	for _, test := range []struct {
		reference, measured time.Duration
		want                []string
	}{
		{14 * time.Second, 9 * time.Second, []string{"14.0", "9.0", ""}},
		{0, 9 * time.Second, []string{"0.0", "9.0", "aim"}},
		{25 * time.Second, 21 * time.Second, []string{"25.0", "21.0", "floor"}},
		{never, never, []string{"over 30", "over 30", ""}},
	} {
		got := recoveryRow(test.reference, test.measured, deadline)
		if !slices.Equal(got, test.want) {
			t.Errorf("%v and %v: got %q, want %q", test.reference, test.measured, got, test.want)
		}
	}
}

func TestBisectionFindsEveryStepOfTheLadder(t *testing.T) {
	t.Parallel()
	var searches []*rateSearch
	for range readerRateSteps + 1 {
		searches = append(searches, &rateSearch{high: readerRateSteps})
	}
	bisectAll(searches, func(s *rateSearch, rate float64) (bool, error) {
		return rate >= readerRate(slices.Index(searches, s)), nil
	})
	for want, s := range searches {
		if s.high != want {
			t.Errorf("found step %d, want %d", s.high, want)
		}
	}
}

func TestBurstRowMarksWhatIsMissed(t *testing.T) {
	t.Parallel()
	for step, want := range map[int][]string{
		0:               {"4.00", "0.80", ""},
		1:               {"5.00", "1.00", ""},
		2:               {"6.25", "1.25", "aim"},
		3:               {"7.81", "1.56", "floor"},
		readerRateSteps: {"none", "", "floor"},
	} {
		row, err := burstRow([]*rateSearch{{high: 1}, {high: step}})
		if err != nil || !slices.Equal(row[2:], want) {
			t.Errorf("step %d: got %q, %v; want %q", step, row, err, want)
		}
	}
}
