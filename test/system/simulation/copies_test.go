//go:build simulation

package simulation

import (
	"slices"
	"sync"
)

// copies keeps the faults from destroying the last copy of anything, so that the ledger need not excuse a loss. It
// acts like a careful operator: it knows only what stream infos and /healthz have said, and believes them.
type copies struct {
	mu         sync.Mutex
	placements map[*stream]placement
	atRisk     bool            // a server has lost data, and is not healthy yet
	damaged    []string        // IDs of messages with flipped bits: a healthy server may have no good copy
	restarts   map[*server]int // counts the stops of servers that have not been healthy since
}

// placement is where a stream's copies are. The zero value allows that any server has the only one.
type placement struct {
	servers   []string // nil while they may be changing
	redundant bool     // at least three servers hold it, also during a change
}

func (p placement) survivesLossOf(s *server) bool {
	return p.redundant || p.servers != nil && !slices.Contains(p.servers, s.name)
}

func (p placement) hasServerBesides(servers []*server) bool {
	return slices.ContainsFunc(p.servers, func(name string) bool {
		return !slices.ContainsFunc(servers, func(s *server) bool { return s.name == name })
	})
}

func (c *copies) place(st *stream, p placement) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.placements == nil {
		c.placements = make(map[*stream]placement)
	}
	c.placements[st] = p
}

func (c *copies) of(st *stream) placement {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.placements[st]
}

// risk reports whether a fault may take data away. If so, no other may until it calls recovered.
func (c *copies) risk() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	free := !c.atRisk
	c.atRisk = true
	return free
}

func (c *copies) recovered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.atRisk = false
}

// noteDamage reports whether a message may be damaged, which it may only once.
func (c *copies) noteDamage(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := !slices.Contains(c.damaged, id)
	c.damaged = append(c.damaged, id)
	return first
}

func (c *copies) isDamaged() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.damaged) > 0
}

// dispensable reports whether all that a server's disk holds is also elsewhere.
func (c *copies) dispensable(s *server) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for st, p := range c.placements {
		if !st.inMemory && !p.survivesLossOf(s) {
			return false
		}
	}
	return len(c.damaged) == 0
}

// loseMemory notes that a server stops. A stream in memory survives that of one server at a time, if it is redundant.
func (w *world) loseMemory(s *server) {
	c := &w.copies
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.restarts == nil {
		c.restarts = make(map[*server]int)
	}
	c.restarts[s]++
	for st, p := range c.placements {
		if st.inMemory && (!p.survivesLossOf(s) || p.redundant && len(c.restarts) > 1) {
			st.forfeit("too many of its servers have lost their memory")
		}
	}
}

// watchMemory notes if a server has caught up since its last stop.
func (w *world) watchMemory(s *server) {
	c := &w.copies
	c.mu.Lock()
	stops := c.restarts[s]
	c.mu.Unlock()
	if p := s.running(); stops == 0 || p == nil || p.stopping.Load() || s.healthy() != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.restarts[s] == stops {
		delete(c.restarts, s)
	}
}
