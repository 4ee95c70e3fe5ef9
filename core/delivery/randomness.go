package delivery

import "math/rand/v2"

// randomness draws a source's queue members and weighted subjects.
type randomness struct{ pcg rand.PCG }

func (rn *randomness) seed() { rn.pcg.Seed(rand.Uint64(), rand.Uint64()) }

// below returns a random number in [0, n).
func (rn *randomness) below(n int) int {
	if n == 1 {
		return 0
	}
	return int(rn.pcg.Uint64() >> 33 * uint64(n) >> 31)
}
