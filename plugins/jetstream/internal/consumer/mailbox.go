package consumer

import (
	"sync"
	"time"
)

// mailbox holds the work that other goroutines have for a consumer's goroutine.
type mailbox struct {
	sync.Mutex
	tasks   []func()
	spare   []func() // the buffer of the previous tasks, for reuse
	running bool     // the goroutine exists
	dirty   bool     // messages may have arrived, or a timer has fired
	starved bool     // when the goroutine ended, clients wanted more messages than there were
}

// post runs a task on the consumer's goroutine, after those posted earlier. It does not wait.
func (c *Consumer) post(task func()) {
	c.mailbox.Lock()
	defer c.mailbox.Unlock()
	c.mailbox.tasks = append(c.mailbox.tasks, task)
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
	if c.mailbox.starved {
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

func (c *Consumer) startLocked() {
	if !c.mailbox.running {
		c.mailbox.running = true
		go c.run()
	}
}

// run is the consumer's goroutine. It alternates between tasks and steps until the mailbox is empty.
func (c *Consumer) run() {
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
		for _, task := range tasks {
			task()
		}
		clear(tasks)
		starved = c.step()
	}
}
