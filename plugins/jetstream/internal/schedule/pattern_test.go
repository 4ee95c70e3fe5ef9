package schedule

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// checkPattern checks that an accepted pattern which repeats always moves forward.
func checkPattern(t *testing.T, text string) (accepted bool) {
	p, err := parsePattern(text, nil)
	if now := time.Now(); err == nil && p.repeats() && !p.next(now.Add(-time.Hour), now).After(now.Add(-time.Second)) {
		t.Fatalf("%q fires in the past", text)
	}
	return err == nil
}

func TestRandomPatternsAreRejectedOrFireInTheFuture(t *testing.T) {
	t.Parallel()
	random, accepted := rand.New(rand.NewPCG(1, 2)), 0
	pieces := []string{"*", "*", "*", "*", "1", "*/2", "1-3", "61", "@every", "@daily", "90s", "TZ=UTC"}
	for range 5000 {
		fields := make([]string, []int{1, 2, 6}[random.IntN(3)])
		for i := range fields {
			fields[i] = pieces[random.IntN(len(pieces))]
		}
		if checkPattern(t, strings.Join(fields, " ")) {
			accepted++
		}
	}
	if accepted < 100 {
		t.Errorf("only %d patterns were accepted", accepted)
	}
}

func FuzzPattern(f *testing.F) {
	for _, seed := range []string{"@every 1s", "@at 2030-01-01T00:00:00Z", "0 */5 * * * *", "TZ=UTC"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) { checkPattern(t, text) })
}
