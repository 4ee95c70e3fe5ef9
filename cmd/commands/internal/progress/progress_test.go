package progress

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyASlowStepSaysWhatItIsDoing(t *testing.T) {
	t.Parallel()
	for duration, want := range map[time.Duration]string{
		time.Second:     "",
		3 * time.Second: "building... (2s)\n",
		time.Minute:     "building... (2s)\nbuilding... (32s)\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			_, stop := Start(&out, "building")
			time.Sleep(duration)
			stop()
			time.Sleep(time.Hour)
			if out.String() != want {
				t.Errorf("a step of %v prints %q, want %q", duration, &out, want)
			}
		})
	}
}
