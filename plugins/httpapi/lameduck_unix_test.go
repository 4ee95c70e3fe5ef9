//go:build unix

package httpapi_test

import (
	"syscall"
	"testing"
	"time"
)

func TestLameDuckModeEndsEventStreamsCleanly(t *testing.T) {
	t.Parallel()
	s := start(t, `write_deadline: "2s"`+"\n"+app(""))
	s.withData().Conn().Close()
	s.do("app", publishLine, "").expect(202, "")
	live, stored := s.events("app", "/v1/subscribe/a"), s.events("app", ordersPath)
	time.Sleep(2100 * time.Millisecond) // the deadline of the latest write passes
	s.Signal(syscall.SIGUSR2)
	live.expectEnd(0)
	stored.expectEnd(0)
	if r, err := s.http.Do(s.newRequest("app", publishLine, "")); err == nil {
		s.read(r).expect(503, "shutting down")
	}
}
