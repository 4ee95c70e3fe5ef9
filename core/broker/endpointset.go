package broker

import (
	"maps"
	"sync"

	"github.com/trellismq/trellis/core/delivery"
)

// endpointSet is the registry of services. The zero value is empty.
type endpointSet struct {
	mu     sync.Mutex
	open   map[*endpoint]func() // with the function that closes it
	closed bool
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
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, e)
}

func (s *endpointSet) snapshot() map[*endpoint]func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.open)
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
