package crashtest

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// losePower plays histories, each with another seed, until so many different disks were opened. The checks take
// turns. CRASHTEST_SEED is the seed to begin after, for looking at other histories.
func losePower(t *testing.T, want int, checks ...Check) {
	t.Helper()
	states, began := new(States), time.Now()
	for i := range checks {
		checks[i].States = states
	}
	var played atomic.Uint64
	played.Store(firstSeed())
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for states.Distinct() < want && !t.Failed() {
				seed := played.Add(1)
				if err := checks[seed%uint64(len(checks))].Run(seed); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	took := time.Since(began)
	t.Logf("%d histories, %d disks opened, %d of them different, %.0f/s",
		played.Load(), states.Opened(), states.Distinct(), float64(states.Opened())/took.Seconds())
}

func firstSeed() uint64 {
	n, _ := strconv.ParseUint(os.Getenv("CRASHTEST_SEED"), 10, 64)
	return n
}

func TestSimpleStore(t *testing.T) {
	losePower(t, 200, Check{Open: openSimple, Batches: 60, Faults: true, Losses: 2, Nested: 20, Every: 12})
}
