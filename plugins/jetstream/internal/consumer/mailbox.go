package consumer

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/stack"
)

// task is work for a consumer's goroutine.
type task interface{ run(*Consumer) }

type taskFunc func()

func (f taskFunc) run(*Consumer) { f() }

// mailbox holds the work that other goroutines have for a consumer's goroutine.
type mailbox struct {
	sync.Mutex
	tasks   []task
	spare   []task // the buffer of the previous tasks, for reuse
	running bool   // the goroutine exists
	dirty   bool   // messages may have arrived, or a timer has fired
	starved bool   // when the goroutine ended, clients wanted more messages than there were

	// changed, if not nil, is signalled by each new task and each reason for a step. A pipeline waits for it.
	changed chan struct{}
}

// post runs a task on the consumer's goroutine, after those posted earlier. It does not wait.
func (c *Consumer) post(f func()) { c.postTask(taskFunc(f)) }

func (c *Consumer) postTask(t task) {
	c.mailbox.Lock()
	defer c.mailbox.Unlock()
	c.mailbox.tasks = append(c.mailbox.tasks, t)
	c.startLocked()
}

// call posts a task and waits until it has run.
func (c *Consumer) call(task func()) {
	done := make(chan struct{})
	c.post(func() {
		defer close(done)
		task()
	})
	<-done
}

// notify signals that messages may be available. It starts the goroutine only if a client is waiting for them.
func (c *Consumer) notify() {
	c.mailbox.Lock()
	defer c.mailbox.Unlock()
	c.mailbox.dirty = true
	if c.mailbox.starved || c.mailbox.running {
		c.startLocked()
	}
}

// wake schedules another step. It has the signature of a timer callback.
func (c *Consumer) wake(time.Time) {
	c.mailbox.Lock()
	defer c.mailbox.Unlock()
	c.mailbox.dirty = true
	c.startLocked()
}

// startLocked starts the goroutine, or tells it of the change.
func (c *Consumer) startLocked() {
	if !c.mailbox.running {
		c.mailbox.running = true
		go c.run()
		return
	}
	select {
	case c.mailbox.changed <- struct{}{}:
	default:
	}
}

// watch sets the channel that is signalled by changes, which may be nil.
func (m *mailbox) watch(changed chan struct{}) {
	m.Lock()
	defer m.Unlock()
	m.changed = changed
}

// peek returns the oldest task, or nil. Only the consumer's goroutine may call it and pop.
func (m *mailbox) peek() task {
	m.Lock()
	defer m.Unlock()
	if len(m.tasks) == 0 {
		return nil
	}
	return m.tasks[0]
}

// pop removes the oldest task. A step follows, as if the task had run.
func (m *mailbox) pop() {
	m.Lock()
	defer m.Unlock()
	m.tasks[0] = nil
	m.tasks = m.tasks[1:]
	m.dirty = true
}

// run is the consumer's goroutine. It alternates between tasks and steps until the mailbox is empty.
func (c *Consumer) run() {
	stack.Reserve()
	c.out.Open()
	box, starved := &c.mailbox, false
	for {
		box.Lock()
		tasks := box.tasks
		box.tasks, box.spare = box.spare[:0], tasks
		if len(tasks) == 0 && !box.dirty {
			c.out.Close()
			box.running, box.starved = false, starved
			box.Unlock()
			return
		}
		box.dirty = false
		box.Unlock()
		for _, t := range tasks {
			t.run(c)
		}
		clear(tasks)
		starved = c.step(c.assignPipelined)
	}
}
