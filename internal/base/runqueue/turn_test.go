package runqueue

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestTasksRunInOrderAndWritesLast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var order []string
		turn := new(Watchdog).Begin()
		turn.Go(func(turn *Turn) {
			order = append(order, "first")
			turn.AtEnd(func() { order = append(order, "write") })
			turn.Go(func(*Turn) { order = append(order, "caused") })
		})
		turn.Go(func(*Turn) { order = append(order, "second") })
		keepsDuty := turn.Run(Duty{Resume: func() { t.Error("a short turn was handed over") }})
		if want := []string{"first", "second", "caused", "write"}; !keepsDuty || !slices.Equal(order, want) {
			t.Errorf("keeps its duty: %v; order %q, want %q", keepsDuty, order, want)
		}
		if turn.Post(func(*Turn) {}) {
			t.Error("an ended turn takes a task")
		}
	})
}

func TestHeldInputFollowsTheWritesOnTheSameGoroutine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var order []string
		turn := new(Watchdog).Begin()
		turn.Hold(func(turn *Turn) { turn.Go(func(*Turn) { order = append(order, "next input") }) })
		turn.Go(func(turn *Turn) {
			turn.Expect(maxOwnWait)
			time.Sleep(maxOwnWait)
			order = append(order, "sync")
			turn.AtEnd(func() { order = append(order, "write") })
		})
		turn.Run(Duty{})
		if want := []string{"sync", "write", "next input"}; !slices.Equal(order, want) {
			t.Errorf("order %q, want %q", order, want)
		}
	})
}

func TestTurnTakesOnlyAFewTasks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var w Watchdog
		wide, queued := w.Begin(), 0
		for wide.Post(func(*Turn) {}) {
			queued++
		}
		wide.Run(Duty{})
		long, ran := w.Begin(), 0
		var again Task
		again = func(turn *Turn) {
			ran++
			turn.Post(again)
		}
		long.Post(again)
		long.Run(Duty{})
		if queued != maxQueued || ran != maxTasks {
			t.Errorf("%d tasks at once and %d in a row, want %d and %d", queued, ran, maxQueued, maxTasks)
		}
	})
}

func TestGoroutineThatEndsAnAnnouncedWaitDoesTheRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var handedOff atomic.Bool
		var done bool
		turn := new(Watchdog).Begin()
		turn.Go(func(turn *Turn) {
			turn.Leave()
			time.Sleep(time.Second)
			turn.Go(func(*Turn) { done = true })
		})
		keepsDuty := turn.Run(Duty{Resume: func() { handedOff.Store(true) }})
		if keepsDuty || !handedOff.Load() || !done || turn.Overdue() {
			t.Errorf("keeps its duty: %v, handed off: %v, done: %v, overdue: %v",
				keepsDuty, handedOff.Load(), done, turn.Overdue())
		}
	})
}

func TestExpectedWaitHandsOverWhatItWouldHoldUp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		expected, actual  time.Duration
		shared, keepsDuty bool
	}{
		{expected: quickWait, shared: true, keepsDuty: true},
		{expected: 2 * quickWait, shared: true},
		{expected: maxOwnWait, keepsDuty: true},
		{expected: 2 * maxOwnWait},
		{expected: maxOwnWait, actual: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			turn := new(Watchdog).Begin()
			turn.Go(func(turn *Turn) {
				turn.Expect(c.expected)
				time.Sleep(c.actual)
			})
			if kept := turn.Run(Duty{Resume: func() {}, Shared: c.shared}); kept != c.keepsDuty || turn.Overdue() {
				t.Errorf("%+v: keeps its duty: %v, overdue: %v", c, kept, turn.Overdue())
			}
		})
	}
}

// action is one step of a generated task.
type action struct {
	kind  string
	sleep time.Duration
	task  []action
}

func drawTask(t *rapid.T, depth int) (task []action) {
	kinds := []string{"write", "sleep", "leave", "end", "expect", "hold"}
	if depth > 0 {
		kinds = append(kinds, "post", "post", "post", "await")
	}
	for range rapid.IntRange(0, 6).Draw(t, "actions") {
		a := action{kind: rapid.SampledFrom(kinds).Draw(t, "kind")}
		switch a.kind {
		case "sleep", "expect":
			a.sleep = rapid.SampledFrom([]time.Duration{time.Microsecond, watchInterval, time.Minute}).Draw(t, "time")
		case "post", "await":
			a.task = drawTask(t, depth-1)
		}
		task = append(task, a)
	}
	return task
}

// ledger counts what generated tasks have asked for and what has happened.
type ledger struct{ asked, happened, late atomic.Int64 }

// expect returns the function that records one event, which is due from now on.
func (l *ledger) expect() (happen func()) {
	l.asked.Add(1)
	due := time.Now()
	return func() {
		l.happened.Add(1)
		if time.Since(due) > 2*watchInterval {
			l.late.Add(1)
		}
	}
}

func (l *ledger) perform(turn *Turn, task []action) {
	for _, a := range task {
		switch a.kind {
		case "write":
			turn.AtEnd(l.expect())
		case "sleep":
			time.Sleep(a.sleep)
		case "expect":
			turn.Expect(a.sleep / 10)
		case "hold":
			release := l.expect()
			if !turn.Hold(func(*Turn) { release() }) {
				release()
			}
		case "leave":
			turn.Leave()
		case "end":
			turn.End()
		default:
			begin, done := l.expect(), make(chan struct{})
			turn.Go(func(turn *Turn) {
				begin()
				l.perform(turn, a.task)
				close(done)
			})
			if a.kind == "await" { // without a word to the turn
				<-done
			}
		}
	}
}

// Tasks block, wait for each other and hand over at random. Each task and write happens once and soon, and exactly one
// goroutine goes on with each duty.
func TestNothingIsLostOrHeldUpWhereverTasksBlock(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var tasks [][]action
		for range rapid.IntRange(1, 4).Draw(t, "turns") {
			tasks = append(tasks, drawTask(t, 3))
		}
		rapid.SyncTest(t, func(t *rapid.T) {
			var w Watchdog
			var l ledger
			for _, task := range tasks {
				go func() {
					turn, resume := w.Begin(), l.expect()
					turn.Go(func(turn *Turn) { l.perform(turn, task) })
					if turn.Run(Duty{Resume: resume}) {
						resume()
					}
				}()
			}
			time.Sleep(1000 * time.Hour)
			if asked, happened := l.asked.Load(), l.happened.Load(); asked != happened || l.late.Load() > 0 {
				t.Errorf("%d events are due, %d have happened, %d of them late", asked, happened, l.late.Load())
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.armed || len(w.turns) > 0 {
				t.Errorf("the idle watchdog is armed: %v, and has %d turns", w.armed, len(w.turns))
			}
		})
	})
}
