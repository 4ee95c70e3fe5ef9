package differential

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

var (
	firstSeed = flag.Uint64("first", 1, "the first seed of TestRandomSequences and TestMigratedTwin")
	seeds     = flag.Uint64("seeds", testsize.Pick[uint64](12, 200), "how many seeds TestRandomSequences runs")
)

// stepsPerSeed is how many operations a sequence has after its first streams are created.
const stepsPerSeed = 80

// An operation is one kind of step. It chooses its arguments with the generator and calls change or read, or does
// nothing if the state has nothing for it to work on.
type operation struct {
	weight int // relative frequency
	do     func(*generator)
}

// operations lists every kind of step. To add one, write its function and name it here.
var operations = []operation{
	{5, createStream},
	{6, updateStream},
	{1, deleteStream},
	{3, purgeStream},
	{3, deleteMessage},
	{2, inspectStreams},
	{3, sendInvalidRequest},
	{2, manageInOneWrite},

	{16, publish},
	{3, publishAtomicBatch},
	{3, publishFastBatch},
	{5, useBucket},
	{1, expireMessage},
	{4, getMessages},
	{5, getDirect},

	{9, createConsumer},
	{3, updateConsumer},
	{1, deleteConsumer},
	{1, pauseConsumer},
	{1, resetConsumer},
	{2, inspectConsumers},
	{12, consume},
	{2, watch},
	{8, acknowledge},

	{2, resetAnyKindOfConsumer},
	{3, tryExtremeTime},
	{1, awaitTimer},

	{1, askWithoutJetStream},
	{1, purgeAccount},
	{2, restartServers},
}

// byWeight repeats each operation as often as its weight says.
func byWeight(all []operation) (weighted []operation) {
	for _, o := range all {
		weighted = append(weighted, slices.Repeat([]operation{o}, o.weight)...)
	}
	return weighted
}

// step does one of some operations.
func (g *generator) step(weighted []operation) {
	pick(g, weighted...).do(g)
	g.deliveries = slices.DeleteFunc(g.deliveries, func(s string) bool { return g.consumerOf(s) == nil })
}

func TestRandomSequences(t *testing.T) {
	t.Parallel()
	weighted := byWeight(operations)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T) {
			t.Parallel()
			account := "OPEN"
			if seed%5 == 0 {
				account = "LIMITED"
			}
			g := &generator{run: newRun(t, account), Rand: rand.New(rand.NewPCG(seed, 0))}
			g.alwaysImports = seed%4 == 3
			g.repeat = fmt.Sprintf("-run TestRandomSequences -first %d -seeds 1", seed)
			for range 3 {
				createStream(g)
			}
			for range stepsPerSeed {
				g.step(weighted)
			}
			g.restart(false)
		})
	}
}

// A generator makes the random choices of one sequence. They depend only on the seed and on the agreed state.
type generator struct {
	*run
	*rand.Rand
	serial        int      // makes payloads and batch ids unique
	deliveries    []string // the subjects on which received messages can be acknowledged
	alwaysImports bool     // every request that may pass an import does
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

// maybe sets a field to one of the values, in a percentage of the calls.
func (g *generator) maybe(o object, percent int, name string, values ...any) {
	if g.chance(percent) {
		o[name] = pick(g, values...)
	}
}

func (g *generator) next() int {
	g.serial++
	return g.serial
}

// stream returns one of the existing streams that satisfy a condition, which may be nil, or nil if there is none.
func (g *generator) stream(condition func(*streamState) bool) *streamState {
	var found []*streamState
	for _, name := range slices.Sorted(maps.Keys(g.state.streams)) {
		if s := g.state.streams[name]; condition == nil || condition(s) {
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return nil
	}
	return pick(g, found...)
}

// streamName returns the name of a stream, which exists most of the time.
func (g *generator) streamName() string {
	if s := g.stream(nil); s != nil && g.chance(95) {
		return s.Config.Name
	}
	return pick(g, streamNames...)
}

// sequence returns a sequence from just before the first message of a stream to just after the last.
func (g *generator) sequence(stream string) uint64 {
	s := g.state.streams[stream]
	if s == nil {
		return 1
	}
	low := max(s.State.FirstSeq, 2) - 1
	return low + g.Uint64N(s.State.LastSeq+2-low)
}
