package runqueue

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/stack"
)

const (
	// maxQueued is the number of waiting tasks from which a second processor is worth its wake-up.
	maxQueued = 4
	// maxTasks is the number of tasks that one turn takes in all.
	maxTasks = 16
)

// Task is work that would otherwise be a goroutine. It gets the turn in which it runs.
type Task func(t *Turn)

// Turn is the work that one goroutine does before it returns to its duty. It is safe for concurrent use.
type Turn struct {
	watchdog *Watchdog
	overdue  atomic.Bool
	watch    watch // guarded by the watchdog's lock

	mu      sync.Mutex
	ended   bool
	watched bool // it has held something since it was last handed over
	taken   int  // tasks so far
	tasks   []Task
	writes  []func()
	handOff func() // see Run; nil before that, and once another goroutine has the duty

	taskSpace  [maxQueued]Task
	writeSpace [2]func()
}

// Post queues a task, and reports false if the turn has ended or is full.
func (t *Turn) Post(task Task) bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended || len(t.tasks) == maxQueued || t.taken == maxTasks {
		return false
	}
	t.taken++
	t.tasks = append(t.tasks, task)
	t.watchLocked()
	return true
}

// Go is Post, but a task that the turn does not take gets a goroutine.
func (t *Turn) Go(task Task) {
	if t.Post(task) {
		return
	}
	go t.Follow(task)
}

// Follow runs a task in a new turn, on a new goroutine or one without a duty. After a nil turn, the task has none.
func (t *Turn) Follow(task Task) {
	stack.Reserve()
	if t == nil {
		task(nil)
		return
	}
	next := t.watchdog.Begin()
	task(next)
	next.Run(nil)
}

// AtEnd calls write after the last task, or earlier if the turn is handed over. write must not block.
func (t *Turn) AtEnd(write func()) {
	if !t.keepWrite(write) {
		write()
	}
}

func (t *Turn) keepWrite(write func()) bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return false
	}
	t.writes = append(t.writes, write)
	t.watchLocked()
	return true
}

// Run runs the tasks and ends the turn. handOff starts another goroutine for the caller's duty, and is nil if there is
// none. Run reports whether the caller still has its duty. If not, it must touch nothing that belongs to that.
func (t *Turn) Run(handOff func()) (keepsDuty bool) {
	if t == nil {
		return true
	}
	t.mu.Lock()
	t.handOff = handOff
	for len(t.tasks) > 0 {
		task := t.tasks[0]
		t.tasks = slices.Delete(t.tasks, 0, 1)
		t.mu.Unlock()
		task(t)
		t.mu.Lock()
	}
	keepsDuty = handOff == nil || t.handOff != nil
	t.handOff = nil
	t.ended = true
	t.handOverAndUnlock()
	return keepsDuty
}

// Leave passes all that the turn holds to other goroutines. It precedes a wait that needs no other task, such as a
// sync. The turn still takes the tasks that follow from that.
func (t *Turn) Leave() {
	if t != nil {
		t.mu.Lock()
		t.handOverAndUnlock()
	}
}

// End is Leave for good. It precedes a wait for other goroutines, whose tasks must not queue behind the caller.
func (t *Turn) End() {
	if t != nil {
		t.mu.Lock()
		t.ended = true
		t.handOverAndUnlock()
	}
}

// Overdue reports whether the watchdog has had to hand the turn over.
func (t *Turn) Overdue() bool { return t != nil && t.overdue.Load() }

func (t *Turn) watchLocked() {
	if !t.watched {
		t.watched = true
		t.watchdog.add(t)
	}
}

func (t *Turn) handOverAndUnlock() {
	if t.watched {
		t.watched = false
		t.watchdog.remove(t)
	}
	for _, task := range t.tasks {
		go t.Follow(task)
	}
	t.tasks = slices.Delete(t.tasks, 0, len(t.tasks))
	writes, handOff := t.writes, t.handOff
	t.writes = nil
	t.handOff = nil
	t.mu.Unlock()
	for _, write := range writes {
		write()
	}
	clear(writes)
	if handOff != nil {
		handOff()
	}
}

// expire is the watchdog's Leave.
func (t *Turn) expire() {
	t.mu.Lock()
	if len(t.tasks) > 0 || len(t.writes) > 0 || t.handOff != nil {
		t.overdue.Store(true)
	}
	t.handOverAndUnlock()
}
