package consensus

import (
	"math/rand/v2"
	"sync"
)

// lockedSource is a seeded source of random numbers that is safe for concurrent use.
type lockedSource struct {
	mu     sync.Mutex
	source *rand.PCG
}

// newRandom returns a generator that is safe for concurrent use. It chooses the seed if that is 0.
func newRandom(seed uint64) *rand.Rand {
	if seed == 0 {
		return rand.New(&lockedSource{source: rand.NewPCG(rand.Uint64(), rand.Uint64())})
	}
	return rand.New(&lockedSource{source: rand.NewPCG(seed, 0)})
}

// Uint64 implements rand.Source.
func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// Random returns the node's generator, which follows Options.Seed. It is safe for concurrent use.
func (n *Node) Random() *rand.Rand { return n.random }
