package flight

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// service answers "svc.N" with "asked.N", and counts the requests. It never answers "svc.hangs.N".
type service struct {
	delay time.Duration

	mu    sync.Mutex
	calls map[string]int // by subject
	// The first request closes asked, and waits for released, unless these are nil.
	asked, released chan struct{}
}

func serve(t *testing.T, delay time.Duration, accounts ...*nats.Conn) *service {
	s := &service{delay: delay, calls: make(map[string]int)}
	for _, nc := range accounts {
		_, err := nc.Subscribe("svc.>", s.answer)
		must(t, err)
		natsgo.Flush(t, nc)
	}
	return s
}

// holdFirst makes the next request wait for release.
func (s *service) holdFirst() (asked <-chan struct{}, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	released := make(chan struct{})
	s.asked = make(chan struct{})
	s.released = released
	return s.asked, sync.OnceFunc(func() { close(released) })
}

func (s *service) answer(m *nats.Msg) {
	s.mu.Lock()
	s.calls[m.Subject]++
	asked, released := s.asked, s.released
	s.asked = nil
	s.mu.Unlock()
	if asked != nil {
		close(asked)
		<-released
	}
	if !strings.Contains(m.Subject, hangs) {
		time.Sleep(s.delay)
		_ = m.Respond([]byte(strings.Replace(m.Subject, "svc", "asked", 1))) // a failure shows as a lost message
	}
}

func (s *service) callsFor(subject string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[subject]
}
