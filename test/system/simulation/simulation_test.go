//go:build simulation

package simulation

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestSimulation(t *testing.T) {
	if seed, err := strconv.ParseUint(os.Getenv(seedVariable), 10, 64); err == nil {
		runChild(t, seed)
	}
	var mu sync.Mutex
	counts := make(map[meeting]int)
	t.Cleanup(func() { fmt.Printf("Seeds in which an operation has met a fault:\n%s", meetingTable(counts)) })
	for _, seed := range simkit.Seeds(testsize.Pick(20, 2000)) {
		t.Run(fmt.Sprint("seed_", seed), func(t *testing.T) {
			t.Parallel()
			r := runSeed(t, seed)
			if r.failure != "" {
				r.report(t, seed)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, m := range r.meetings {
				counts[m]++
			}
		})
	}
}
