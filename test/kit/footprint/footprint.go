package footprint

import (
	"math"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// Check creates copies of an object, and fails unless their charge is within a factor of two of the heap's growth. The
// calling test runs again in a process of its own, where no earlier test can free memory meanwhile.
// It is skipped under the race detector.
func Check(t *testing.T, name string, copies int, create func(*budget.Account) (any, error)) {
	t.Helper()
	if !testsize.MeasuresMemory() {
		t.Skip("measures memory: tested without the race detector")
	}
	if os.Getenv(aloneVariable) == "" {
		runAlone(t)
		return
	}
	var budgets budget.Table
	objects := make([]any, 0, copies+1)
	add := func(account string) {
		object, err := create(budgets.Of(account))
		if err != nil {
			t.Fatalf("%.60s: %v", name, err)
		}
		objects = append(objects, object)
	}
	add("first") // it also builds what all copies share
	// A goroutine of the objects may hold a buffer during one reading, which distorts the rounds before and after it in
	// opposite directions. The median round is not affected.
	rounds := 3
	if copies < rounds {
		rounds = 1
	}
	perRound := copies / rounds
	growth := make([]int64, 0, rounds)
	before := liveHeap()
	for range rounds {
		for range perRound {
			add("measured")
		}
		after := liveHeap()
		growth = append(growth, after-before)
		before = after
	}
	slices.Sort(growth)
	used := growth[rounds/2] / int64(perRound)
	charged := budgets.Usage()["measured"].Memory / int64(rounds*perRound)
	runtime.KeepAlive(objects)
	t.Logf("%.60s: %d bytes are used, and %d charged", name, used, charged)
	if charged > 2*used || used > 2*charged {
		t.Fail()
	}
}

// aloneVariable is set in the process that runAlone starts.
const aloneVariable = "TRELLIS_TEST_ALONE"

// started holds each *testing.T for which runAlone has started a process.
var started sync.Map

// runAlone runs a whole test in a new process, however many checks it has.
func runAlone(t *testing.T) {
	t.Helper()
	_, again := started.LoadOrStore(t, true)
	if again {
		return
	}
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	command.Env = append(os.Environ(), aloneVariable+"=1")
	out, err := command.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("the measurement has failed: %v", err)
	}
}

// liveHeap returns the lowest of several readings, because work in the background can only add to one.
func liveHeap() int64 {
	runtime.GC() // a sync.Pool keeps its objects through one collection
	lowest := int64(math.MaxInt64)
	for range 5 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		lowest = min(lowest, int64(stats.HeapAlloc))
		time.Sleep(5 * time.Millisecond)
	}
	return lowest
}
