//go:build integration

package flight

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// service answers "svc.N" with "asked.N", and counts the requests. It never answers "svc.hangs.N".
type service struct {
	delay time.Duration

	mu      sync.Mutex
	calls   map[string]int // by subject
	askedAt time.Time
	gates   []gate // for the next requests
}

// gate holds one request back.
type gate struct {
	asked, released chan struct{}
	release         func()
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

// addGate holds the next request that has no gate yet.
func (s *service) addGate() gate {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := gate{asked: make(chan struct{}), released: make(chan struct{})}
	g.release = sync.OnceFunc(func() { close(g.released) })
	s.gates = append(s.gates, g)
	return g
}

func (s *service) answer(m *nats.Msg) {
	s.mu.Lock()
	s.calls[m.Subject]++
	s.askedAt = time.Now()
	gates := s.gates[:min(1, len(s.gates))]
	s.gates = s.gates[len(gates):]
	s.mu.Unlock()
	for _, g := range gates {
		close(g.asked)
		<-g.released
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

// isBusy reports whether requests have come lately. A busy machine is then no reason to give up waiting.
func (s *service) isBusy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.askedAt) < testcluster.Patience/2
}
