package broker

import (
	"maps"
	"sync"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// endpointSet is the registry of services and remotes. The zero value is empty.
type endpointSet struct {
	mu      sync.Mutex
	open    map[*endpoint]func()   // with the function that closes it
	remotes map[*endpoint]struct{} // the part of open that is not a service, of which each stream has one
	past    totals                 // of the remotes that have closed
	closed  bool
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
		s.remotes = make(map[*endpoint]struct{})
	}
	s.open[e] = close
	if e.target.Kind() != delivery.KindService {
		s.remotes[e] = struct{}{}
	}
	return nil
}

func (s *endpointSet) remove(e *endpoint) {
	in, out := e.traffic()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, e)
	delete(s.remotes, e)
	if e.target.Kind() != delivery.KindService {
		s.past.add(in, out)
	}
}

func (s *endpointSet) snapshot() map[*endpoint]func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.open)
}

// remoteTraffic returns the traffic of all remotes since the start.
func (s *endpointSet) remoteTraffic() totals {
	s.mu.Lock()
	remotes, sum := maps.Clone(s.remotes), s.past
	s.mu.Unlock()
	for e := range remotes {
		sum.add(e.traffic())
	}
	return sum
}

// updateShadows applies the changed imports of accounts to the subscriptions of services.
func (s *endpointSet) updateShadows(accounts map[*delivery.Account]bool) {
	if len(accounts) == 0 {
		return
	}
	for e := range s.snapshot() {
		e.updateShadows(accounts)
	}
}

// close closes all endpoints and refuses new ones.
func (s *endpointSet) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, close := range s.snapshot() {
		close()
	}
}
