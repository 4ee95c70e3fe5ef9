package consumer

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/runqueue"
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
	// caughtUp says that the last step found no backlog, and ran no filter, transform or copy. So the next is short.
	caughtUp bool

	// changed, if not nil, is signalled by each new task and each reason for a step. A pipeline waits for it.
	changed chan struct{}
}

// post runs a task on the consumer's goroutine, after those posted earlier. It does not wait.
func (c *Consumer) post(f func()) { c.postTask(taskFunc(f), nil) }

// postTask is post for a caller whose turn, if it is not nil, may run the task.
func (c *Consumer) postTask(work task, t *runqueue.Turn) {
	c.mailbox.Lock()
	defer c.mailbox.Unlock()
	c.mailbox.tasks = append(c.mailbox.tasks, work)
	c.startLocked(t)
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
func (c *Consumer) notify(t *runqueue.Turn) {
	c.mailbox.Lock()
	defer c.mailbox.Unlock()
	c.mailbox.dirty = true
	if c.mailbox.starved || c.mailbox.running {
		c.startLocked(t)
	}
}

// wake schedules another step. It has the signature of a timer callback.
func (c *Consumer) wake(time.Time) {
	c.mailbox.Lock()
	defer c.mailbox.Unlock()
	c.mailbox.dirty = true
	c.startLocked(nil)
}

// startLocked starts the goroutine, or tells it of the change. A consumer that has caught up runs in t instead.
func (c *Consumer) startLocked(t *runqueue.Turn) {
	if !c.mailbox.running {
		c.mailbox.running = true
		if !c.mailbox.caughtUp || !t.Post(c.runInTurn) {
			go c.run()
		}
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
	c.keepRunning()
}

func (c *Consumer) keepRunning() {
	for more := true; more; {
		starved := c.takeStep()
		more = !c.tryRest(starved)
	}
}

// runInTurn takes the place of the goroutine for one step, and starts that if more is to be done.
func (c *Consumer) runInTurn(t *runqueue.Turn) {
	c.out.Open()
	c.out.Page.Turn = t
	starved := c.takeStep()
	c.out.Page.Turn = nil
	if !c.tryRest(starved) {
		go c.keepRunning()
	}
}

// takeStep runs the tasks and then a step. It reports whether clients want more messages.
func (c *Consumer) takeStep() (starved bool) {
	box := &c.mailbox
	box.Lock()
	tasks := box.tasks
	box.tasks, box.spare = box.spare[:0], tasks
	box.dirty = false
	box.Unlock()
	for _, t := range tasks {
		if _, isPull := t.(*pullRequest); !isPull { // it may wait for anything
			c.out.Page.Turn.End()
		}
		t.run(c)
	}
	clear(tasks)
	return c.step(c.assignPipelined)
}

// tryRest gives up the role of the consumer's goroutine, unless the mailbox has more work.
func (c *Consumer) tryRest(starved bool) bool {
	caughtUp := !c.hasBacklog && c.selector == nil && c.activeForwarder() == nil
	box := &c.mailbox
	box.Lock()
	defer box.Unlock()
	if len(box.tasks) > 0 || box.dirty {
		return false
	}
	c.out.Close()
	box.running = false
	box.starved = starved
	box.caughtUp = caughtUp
	return true
}
