package runqueue

import (
	"sync"
	"time"
)

// watchInterval is the time between two checks. A turn is overdue at the second check that finds it.
const watchInterval = 10 * time.Millisecond

// Watchdog hands over the turns that last too long. It uses real time, and its timer runs only while there are turns.
// A timer for each turn would wake a thread, which is what turns save. The zero value is ready for use.
type Watchdog struct {
	mu     sync.Mutex
	turns  []*Turn
	timer  *time.Timer // nil until the first turn
	armed  bool
	active bool // a turn was added since the last check
}

// watch is the place of a turn in its watchdog.
type watch struct {
	index int
	seen  bool // by a check
}

// Begin returns a new turn. Its owner must call [Turn.Run] or [Turn.End].
func (w *Watchdog) Begin() *Turn {
	t := &Turn{watchdog: w}
	t.tasks = t.taskSpace[:0]
	t.writes = t.writeSpace[:0]
	t.holds = t.holdSpace[:0]
	return t
}

// Go runs a task in a new turn, on a new goroutine.
func (w *Watchdog) Go(task Task) { go w.Begin().Follow(task) }

func (w *Watchdog) add(t *Turn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t.watch = watch{index: len(w.turns)}
	w.turns = append(w.turns, t)
	w.active = true
	switch {
	case w.armed:
	case w.timer == nil:
		w.timer = time.AfterFunc(watchInterval, w.check)
	default:
		w.timer.Reset(watchInterval)
	}
	w.armed = true
}

func (w *Watchdog) remove(t *Turn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := len(w.turns) - 1
	moved := w.turns[last]
	moved.watch.index = t.watch.index
	w.turns[t.watch.index] = moved
	w.turns[last] = nil
	w.turns = w.turns[:last]
}

func (w *Watchdog) check() {
	for _, t := range w.findOverdue() {
		t.expire()
	}
}

// findOverdue returns the turns that the last check has seen too, and schedules the next.
func (w *Watchdog) findOverdue() (overdue []*Turn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.turns {
		if t.watch.seen {
			overdue = append(overdue, t)
		}
		t.watch.seen = true
	}
	w.armed = w.active || len(w.turns) > 0
	w.active = false
	if w.armed {
		w.timer.Reset(watchInterval)
	}
	return overdue
}
