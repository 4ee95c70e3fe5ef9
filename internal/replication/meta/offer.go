package meta

import "fmt"

// Offered says that this server has offered all its streams for adoption.
func (c *Cluster) Offered() { c.setOffering(false) }

func (c *Cluster) setOffering(offering bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offering != offering {
		c.offering = offering
		c.classifyPeersLocked()
	}
}

// checkOffers delays new streams while a founder brings its own. A client that creates its stream whenever it connects
// would otherwise put an empty one in the place of its data.
func (s *step) checkOffers() error {
	for name, p := range s.peers {
		if p.member && p.Offering {
			return fmt.Errorf("%w: server %q is still bringing its streams into the new cluster", ErrNoLeader, name)
		}
	}
	return nil
}
