package testcluster

import (
	"fmt"

	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
)

// ReserveLeafAddr returns an address for the server's leaf node listener.
func (s *Server) ReserveLeafAddr() string {
	s.cluster.tb.Helper()
	return freeport.Addr(s.cluster.tb)
}

// AwaitLeafs waits until the server has exactly n leaf node connections, and returns them with their interest.
func (s *Server) AwaitLeafs(n int) (links []leaf.Link) {
	s.cluster.tb.Helper()
	poll.Until(s.cluster.tb, func() error {
		if links = s.node.Leafs().Links(true); len(links) != n {
			return fmt.Errorf("%s has %d leaf node connections, want %d", s.Name, len(links), n)
		}
		return nil
	})
	return links
}

// AwaitLeafInterest waits until the server's leaf node connections stand for exactly n subscribers to a subject. A
// connection's plain subscriptions count once, and each queue member counts.
func (s *Server) AwaitLeafInterest(subject string, n int) {
	s.cluster.tb.Helper()
	poll.Until(s.cluster.tb, func() error {
		known := 0
		for _, link := range s.node.Leafs().Links(true) {
			for _, sub := range link.Interest {
				if sub.Subject == subject {
					known += max(sub.Weight, 1)
				}
			}
		}
		if known != n {
			return fmt.Errorf("%s knows %d leaf node subscribers to %q, want %d", s.Name, known, subject, n)
		}
		return nil
	})
}
