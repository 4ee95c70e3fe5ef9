package poll

import (
	"testing"
	"time"
)

const timeout = 30 * time.Second

// Until calls check until it returns nil, and fails the test with its last error after 30 seconds.
func Until(tb testing.TB, check func() error) {
	tb.Helper()
	deadline := time.Now().Add(timeout)
	for pause := time.Millisecond; ; pause = min(2*pause, 25*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			tb.Fatal(err)
		}
		time.Sleep(pause)
	}
}
