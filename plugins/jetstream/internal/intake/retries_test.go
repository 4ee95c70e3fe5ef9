package intake

import (
	"testing"
	"time"
)

func TestACopyIsRememberedForAsLongAsItKeepsComing(t *testing.T) {
	t.Parallel()
	var retries Retries
	now := time.Hour
	expect := func(subject, id string, want bool) {
		t.Helper()
		block := []byte("NATS/1.0\r\nNats-Msg-Id: " + id + "\r\n\r\n")
		if got := retries.Note([]byte(subject), block, int64(now)); got != want {
			t.Fatalf("%s on %s at %v: is a retry: %v", id, subject, now, got)
		}
	}
	expect("a", "fwd.1", false)
	expect("b", "fwd.1", false)
	expect("a", "dead.1", false)
	expect("a", "dead.1", true)
	expect("a", "a client's", false)
	expect("a", "a client's", false)
	for range 20 {
		now += 59 * time.Second
		expect("a", "fwd.1", true)
	}
	expect("b", "fwd.1", false)
	now += 2 * generationTime
	expect("a", "fwd.1", false)
}
