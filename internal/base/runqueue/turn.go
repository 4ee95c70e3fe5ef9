package runqueue

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/stack"
)

const (
	// maxQueued is the number of waiting tasks from which a second processor is worth its wake-up.
	maxQueued = 4
	// maxTasks is the number of tasks that one turn takes in all.
	maxTasks = 16
	// quickWait is the longest wait that costs less than a handover.
	quickWait = 100 * time.Microsecond
	// maxOwnWait is the longest wait during which a turn keeps its holds, and a duty for the client that has caused it.
	maxOwnWait = 2 * time.Millisecond
)

// Task is work that would otherwise be a goroutine. It gets the turn in which it runs.
type Task func(t *Turn)

// Duty is what a goroutine returns to after its turn. The zero value stands for none.
type Duty struct {
	Resume func() // continues it on another goroutine
	Shared bool   // it serves other clients than the one whose input has caused the tasks
}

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
	holds   []Task // see Hold
	duty    Duty   // set by Run, until another goroutine has it
	waits   bool   // the last task has announced a wait, during which the turn may hold something

	taskSpace  [maxQueued]Task
	writeSpace [2]func()
	holdSpace  [1]Task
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
	next.Run(Duty{})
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

// Hold keeps further input waiting until the tasks and writes are done, so that it is handled together. It reports
// false if the turn has ended. release must not block. It may post to the turn that it gets, which is nil after a
// handover.
func (t *Turn) Hold(release Task) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return false
	}
	t.holds = append(t.holds, release)
	t.watchLocked()
	return true
}

// Run runs the tasks and ends the turn. It reports whether the caller still has its duty. If not, it must touch nothing
// that belongs to that.
func (t *Turn) Run(duty Duty) (keepsDuty bool) {
	if t == nil {
		return true
	}
	t.mu.Lock()
	t.duty = duty
	for len(t.tasks) > 0 || len(t.holds) > 0 {
		t.waits = false
		if len(t.tasks) > 0 {
			t.runLocked(&t.tasks)
		} else if len(t.writes) > 0 {
			t.writeLocked()
		} else {
			t.duty.Shared = true // what follows is the work of other clients
			t.runLocked(&t.holds)
		}
	}
	keepsDuty = duty.Resume == nil || t.duty.Resume != nil
	t.duty = Duty{}
	t.ended = true
	t.handOverLocked()
	t.mu.Unlock()
	return keepsDuty
}

// runLocked runs the first task of a queue. It releases the lock meanwhile.
func (t *Turn) runLocked(queue *[]Task) {
	task := (*queue)[0]
	*queue = slices.Delete(*queue, 0, 1)
	t.mu.Unlock()
	task(t)
	t.mu.Lock()
}

// writeLocked makes the writes. It releases the lock meanwhile.
func (t *Turn) writeLocked() {
	writes := t.writes
	t.writes = nil
	t.mu.Unlock()
	for _, write := range writes {
		write()
	}
	clear(writes)
	t.mu.Lock()
}

// Expect is Leave for a wait whose usual length is known, and hands over only what that is worth. A client that waits
// for the result anyway keeps its goroutine.
func (t *Turn) Expect(wait time.Duration) {
	if t == nil || wait <= quickWait {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if wait > maxOwnWait {
		t.handOverLocked()
		return
	}
	t.waits = true
	t.startTasksLocked()
	if t.duty.Shared {
		t.passDutyLocked()
	}
	t.writeLocked()
}

// Leave passes all that the turn holds to other goroutines. It precedes a wait that needs no other task, or a long
// computation. The turn still takes the tasks that follow from that.
func (t *Turn) Leave() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.handOverLocked()
}

// End is Leave for good. It precedes a wait for other goroutines, whose tasks must not queue behind the caller.
func (t *Turn) End() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	t.handOverLocked()
}

// Overdue reports whether the watchdog has had to hand the turn over.
func (t *Turn) Overdue() bool { return t != nil && t.overdue.Load() }

func (t *Turn) watchLocked() {
	if !t.watched {
		t.watched = true
		t.watchdog.add(t)
	}
}

// handOverLocked may release the lock for a moment.
func (t *Turn) handOverLocked() {
	if t.watched {
		t.watched = false
		t.watchdog.remove(t)
	}
	t.startTasksLocked()
	t.passDutyLocked()
	for _, release := range t.holds {
		go release(nil)
	}
	t.holds = nil
	if len(t.writes) > 0 {
		t.writeLocked()
	}
}

func (t *Turn) startTasksLocked() {
	for _, task := range t.tasks {
		go t.Follow(task)
	}
	t.tasks = slices.Delete(t.tasks, 0, len(t.tasks))
}

func (t *Turn) passDutyLocked() {
	resume := t.duty.Resume
	t.duty = Duty{}
	if resume != nil {
		go func() {
			stack.Reserve()
			resume()
		}()
	}
}

// expire is the watchdog's Leave. An announced wait that takes longer than usual does not make the turn overdue.
func (t *Turn) expire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.waits && (len(t.tasks) > 0 || len(t.writes) > 0 || len(t.holds) > 0 || t.duty.Resume != nil) {
		t.overdue.Store(true)
	}
	t.handOverLocked()
}
