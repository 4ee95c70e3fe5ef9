package commit

import "sync/atomic"

// maxIdleWorkers is how many goroutines wait for work. Further ones end with their task.
const maxIdleWorkers = 4

// Workers runs the completions of many queues on goroutines that it reuses. A completion sends acknowledgements, and a
// new goroutine would grow its stack for that each time. No task waits for another.
type Workers struct {
	spawn func(func())
	stop  <-chan struct{}
	tasks chan func() // unbuffered, so that only a waiting goroutine takes a task
	idle  atomic.Int32
}

// NewWorkers returns workers that spawn starts. Once stop is closed, each of them ends with its task.
func NewWorkers(spawn func(func()), stop <-chan struct{}) *Workers {
	return &Workers{spawn: spawn, stop: stop, tasks: make(chan func())}
}

// Go runs task on another goroutine. It does not block.
func (w *Workers) Go(task func()) {
	select {
	case w.tasks <- task:
	default:
		w.spawn(func() { w.work(task) })
	}
}

func (w *Workers) work(first func()) {
	for task := first; task != nil; task = w.next() {
		task()
	}
}

// next waits for a task. It returns nil if the goroutine should end.
func (w *Workers) next() func() {
	idle := w.idle.Add(1)
	defer w.idle.Add(-1)
	if idle > maxIdleWorkers {
		return nil
	}
	select {
	case task := <-w.tasks:
		return task
	case <-w.stop:
		return nil
	}
}
