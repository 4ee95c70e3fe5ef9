package vnet

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
)

const (
	// hangTimeout is the process's own time in which virtual time must advance by a heartbeat.
	hangTimeout = 3 * time.Minute
	heartbeat   = 100 * time.Millisecond
	// maxDuration ends a test that waits for ever, in virtual time.
	maxDuration = 48 * time.Hour
	// gcPercent is high because many short-lived servers on a small heap would spend much of their time collecting.
	gcPercent = 400
)

var current atomic.Pointer[Network]

// Current returns the network of the running [Test], or nil.
func Current() *Network { return current.Load() }

// Test runs f as the subtest "virtual", in a bubble of testing/synctest with a new network. Its clock starts at the
// real time, so that certificates and tokens are valid. f may have subtests, but no parallel ones.
//
// No other test may run meanwhile, because nats.go pools its timers globally, and a timer must not enter or leave a
// bubble. So Test panics in a parallel test.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	t.Setenv("TRELLIS_TEST_VIRTUAL", "1") // makes package testing refuse t.Parallel, here and in every parent
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	// The timers of a bubble share one context of the race detector, which crashes if two threads use it at once. See
	// https://go.dev/issue/78156. The detector finds races by their missing synchronization, also on one thread.
	threads := testsize.ForRace(runtime.GOMAXPROCS(0), 1)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(threads))
	EmptyPools()
	defer EmptyPools()
	defer current.Store(nil)
	var beats atomic.Int64
	defer watch(t.Name(), &beats)()
	defer ignoreBlockedGoroutines()
	inBubble(t, time.Now(), &beats, f)
}

// Replay is [Test] without all that depends on real time: the date, the watchdog and the garbage collector. It must be
// the only test of its process.
func Replay(t *testing.T, f func(*testing.T)) {
	defer ignoreBlockedGoroutines()
	inBubble(t, time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC), new(atomic.Int64), f)
}

func inBubble(t *testing.T, start time.Time, beats *atomic.Int64, f func(*testing.T)) {
	synctest.Test(t, func(bubble *testing.T) {
		time.Sleep(time.Until(start))
		go beat(t.Name(), beats, bubble.Context().Done())
		current.Store(New())
		t.Run("virtual", f) // the bubble's own T allows no subtests
	})
}

// Elapse moves a manual clock inside [Test], and lets all goroutines catch up after each second. In one leap, a timeout
// could overtake the work that an earlier timer has started.
func Elapse(clock interface{ Elapse(time.Duration) }, d time.Duration) {
	synctest.Wait()
	for ; d > 0; d -= time.Second {
		clock.Elapse(min(d, time.Second))
		synctest.Wait()
	}
}

// EmptyPools empties every sync.Pool of the process.
func EmptyPools() {
	runtime.GC() // moves their items to the victim caches
	runtime.GC()
}

// ignoreBlockedGoroutines accepts goroutines that outlive the test, as those of client libraries do. They never run
// again.
func ignoreBlockedGoroutines() {
	r := recover()
	if r != nil && !strings.Contains(fmt.Sprint(r), "main bubble goroutine has exited") {
		panic(r)
	}
}

// beat counts the heartbeats of virtual time.
func beat(test string, beats *atomic.Int64, done <-chan struct{}) {
	ticks := time.Tick(heartbeat)
	for range maxDuration / heartbeat {
		select {
		case <-ticks:
			beats.Add(1)
		case <-done:
			return
		}
	}
	crash(fmt.Sprintf("%s has not ended after %v of virtual time", test, maxDuration))
}

// watch ends the process if the heartbeats stop. It runs outside the bubble.
func watch(test string, beats *atomic.Int64) (stop func()) {
	done := make(chan struct{})
	go func() {
		for seen := int64(-1); seen != beats.Load(); {
			seen = beats.Load()
			if !SleepOwnTime(hangTimeout, done) {
				return
			}
		}
		crash(test + `: virtual time stands still; look for a goroutine of the bubble that is not "durable"`)
	}()
	return func() { close(done) }
}

func crash(reason string) {
	debug.SetTraceback("all")
	panic(reason)
}
