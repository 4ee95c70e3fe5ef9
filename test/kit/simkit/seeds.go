package simkit

import (
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
)

// regressionSeeds have each found a fault in one of the simulations.
var regressionSeeds = []uint64{22, 33, 123, 702870, 64230001}

// Seeds returns the seeds to run. TRELLIS_SIMULATION_SEEDS overrides their number, and TRELLIS_SIMULATION_FIRST_SEED
// the first one, which is otherwise 0. Without the latter, the seeds that have found a fault are added.
func Seeds(count int) (seeds []uint64) {
	if n, err := strconv.Atoi(os.Getenv("TRELLIS_SIMULATION_SEEDS")); err == nil {
		count = n
	}
	first, err := strconv.ParseUint(os.Getenv("TRELLIS_SIMULATION_FIRST_SEED"), 10, 64)
	if err != nil {
		seeds = append(seeds, regressionSeeds...)
	}
	for i := range uint64(count) {
		seeds = append(seeds, first+i)
	}
	return seeds
}

// Random returns a generator that is safe for concurrent use. Each purpose has a sequence of its own.
func Random(seed, purpose uint64) *rand.Rand {
	return rand.New(&lockedSource{source: rand.NewPCG(seed, purpose)})
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
