package broker

import (
	"maps"
	"sync"

	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/outbox"
)

// endpointSet is the registry of services and remotes. The zero value is empty.
type endpointSet struct {
	mu     sync.Mutex
	open   map[*endpoint]func() // with the function that closes it
	past   totals               // of the remotes that have closed
	closed bool
}

// totals is received and sent traffic.
type totals struct{ in, out outbox.Traffic }

func (t *totals) add(in, out outbox.Traffic) {
	t.in.Add(in)
	t.out.Add(out)
}

func (s *endpointSet) add(e *endpoint, close func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	if s.open == nil {
		s.open = make(map[*endpoint]func())
	}
	s.open[e] = close
	return nil
}

func (s *endpointSet) remove(e *endpoint) {
	in, out := e.traffic()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, e)
	if e.target.Kind() != delivery.KindService {
		s.past.add(in, out)
	}
}

func (s *endpointSet) snapshot() (open map[*endpoint]func(), past totals) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.open), s.past
}

// remoteTraffic returns the traffic of all remotes since the start.
func (s *endpointSet) remoteTraffic() totals {
	open, sum := s.snapshot()
	for e := range open {
		if e.target.Kind() != delivery.KindService {
			sum.add(e.traffic())
		}
	}
	return sum
}

// updateShadows applies the changed imports of accounts to the subscriptions of services.
func (s *endpointSet) updateShadows(accounts map[*delivery.Account]bool) {
	if len(accounts) == 0 {
		return
	}
	open, _ := s.snapshot()
	for e := range open {
		e.updateShadows(accounts)
	}
}

// close closes all endpoints and refuses new ones.
func (s *endpointSet) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	open, _ := s.snapshot()
	for _, close := range open {
		close()
	}
}
