//go:build simulation

package simulation

import (
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/trellismq/trellis/test/kit/simkit"
)

// dice makes the random choices of one part of a run. It is safe for concurrent use.
type dice struct{ *rand.Rand }

// dice returns a sequence that depends only on the seed and the purpose, so a new part changes no other's choices.
func (w *world) dice(purpose string) dice {
	return dice{simkit.Random(w.seed, uint64(crc32.ChecksumIEEE([]byte(purpose))))}
}

func (d dice) chance(probability float64) bool { return d.Float64() < probability }

// between returns a number from least to most, with every order of magnitude equally likely.
func between[T ~int | ~int64](d dice, least, most T) T {
	return T(float64(least) * math.Pow(float64(most+1)/float64(least), d.Float64()))
}

func (d dice) sleep(least, most time.Duration) { time.Sleep(between(d, least, most)) }

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

func shuffled[T any](d dice, list []T) []T {
	list = slices.Clone(list)
	d.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}
