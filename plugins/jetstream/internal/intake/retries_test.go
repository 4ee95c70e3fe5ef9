package intake

import (
	"testing"
	"time"
)

func TestACopyIsRememberedForAsLongAsItKeepsComing(t *testing.T) {
	t.Parallel()
	var retries Retries
	now := time.Hour
	expect := func(id string, want bool) {
		t.Helper()
		if got := retries.Renew([]byte(id), int64(now)); got != want {
			t.Fatalf("%s at %v: is a retry: %v", id, now, got)
		}
	}
	for _, id := range []string{"fwd.1", "dead.1", "a client's"} {
		expect(id, false)
		expect(id, false) // the stream may have refused it
		retries.Remember([]byte(id), int64(now))
	}
	expect("dead.1", true)
	expect("a client's", false)
	for range 20 {
		now += 59 * time.Second
		expect("fwd.1", true)
	}
	expect("dead.1", false)
	now += 2 * generationTime
	expect("fwd.1", false)
}
