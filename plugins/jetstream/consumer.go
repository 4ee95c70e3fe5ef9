package jetstream

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// consumer brings the messages of a stream to clients. What was delivered and what is settled the engine knows; who wants
// something, and how it is sent, is known here.
//
// It has a goroutine only while there is something to do: tasks, messages that somebody wants, something that is due.
// Everything below mu belongs to that goroutine; others have it do tasks.
type consumer struct {
	stream  *stream
	engine  *engine.Consumer
	name    string
	created time.Time
	hidden  bool   // clients are not told of it
	number  uint32 // in the tags of its subscriptions
	// What its subjects have behind their kind: the names of stream and consumer, and in the long form before them those of domain
	// and account.
	short, long string
	// Reply subjects, up to the position, and up to what makes them unique.
	ackPrefix, flowPrefix string

	config  atomic.Pointer[api.ConsumerConfig] // never changed, only replaced
	sampled atomic.Int64                       // of a hundred acknowledgements, how many are told of
	// When a client last did something, and when one last settled a message, Unix ns.
	used, acked atomic.Int64

	mu struct {
		sync.Mutex
		tasks   []func()
		running bool
		awake   bool // there may be messages, or something is due
		hungry  bool // somebody wants messages, and there were none
	}

	pull        *pull // of a pull consumer, else nil
	push        *push // of a push consumer, else nil
	demand      demand
	out         outbox
	delivered   int64           // when a message last was, Unix ns; 0: never
	pausedUntil int64           // Unix ns; 0: it is not paused
	reaped      int64           // when clients that have gone were last looked for because there was no room, Unix ns
	gone        bool            // it is deleted
	ctx         context.Context // ends when the consumer is closed
	end         context.CancelFunc
	letters     deadLetters
	spare       []func() // for the next tasks
	timer       clock.Timer
	due         int64 // when the timer wakes the consumer, Unix ns; never if it does not
}

// newConsumer makes the consumer that a document describes. It does nothing yet.
func newConsumer(s *stream, e *engine.Consumer, d *consumerDocument) *consumer {
	c := &consumer{stream: s, engine: e, name: e.Name(), created: d.Created, hidden: d.Config.Direct, due: never}
	c.short = s.name + "." + c.name + "."
	c.long = cmp.Or(s.js.Domain, "_") + "." + broker.ShortHash(s.account) + "." + c.short
	c.ackPrefix, c.flowPrefix = ackSubject+c.short, flowSubject+c.short
	if s.js.LongReplies {
		c.ackPrefix, c.flowPrefix = ackSubject+c.long, flowSubject+c.long
	}
	c.ctx, c.end = context.WithCancel(context.Background())
	c.used.Store(s.now())
	c.letters.consumer = c
	if d.Config.Push() {
		c.push = newPush(c)
		c.demand = c.push
	} else {
		c.pull = newPull(c)
		c.demand = c.pull
	}
	c.adopt(&d.Config)
	e.EnableLive()
	return c
}

// adopt has the consumer behave as a configuration says. The engine knows of it already.
func (c *consumer) adopt(config *api.ConsumerConfig) {
	c.config.Store(config)
	rate, _ := config.SampleRate() // it was checked
	c.sampled.Store(int64(rate))
	if c.pausedUntil = instantOf(config.PauseUntil); c.pausedUntil <= c.stream.now() {
		c.pausedUntil = 0 // there is no pause whose end is to be announced
	}
	c.demand.configure(config)
	c.letters.configure(config.Metadata[deadLetterKey])
}

// pageMessages is how many messages are sent at a time at most.
const pageMessages = 256

// do has a task done on the consumer's goroutine, soon and in order.
func (c *consumer) do(task func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.tasks = append(c.mu.tasks, task)
	c.startLocked()
}

// ask is do, and returns when it is done.
func (c *consumer) ask(task func()) {
	done := make(chan struct{})
	c.do(func() {
		defer close(done)
		task()
	})
	<-done
}

// ready notes that there may be messages. It is quick.
func (c *consumer) ready() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.awake = true
	if c.mu.hungry {
		c.startLocked()
	}
}

// wake has the consumer look at what is due.
func (c *consumer) wake(time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.awake = true
	c.startLocked()
}

func (c *consumer) startLocked() {
	if !c.mu.running {
		c.mu.running = true
		go c.run()
	}
}

// run works until there is nothing left to do.
func (c *consumer) run() {
	c.out.open()
	hungry := false
	for {
		c.mu.Lock()
		tasks := c.mu.tasks
		c.mu.tasks, c.spare = c.spare[:0], tasks
		if len(tasks) == 0 && !c.mu.awake {
			c.out.close()
			c.mu.running, c.mu.hungry = false, hungry
			c.mu.Unlock()
			return
		}
		c.mu.awake = false
		c.mu.Unlock()
		for _, task := range tasks {
			task()
		}
		clear(tasks)
		hungry = c.work()
	}
}

// work says what is due and delivers one batch of messages. It reports whether somebody wants more than there was.
func (c *consumer) work() (hungry bool) {
	now := c.stream.now()
	if c.due <= now {
		c.due = never
	}
	if c.pausedUntil != 0 && c.pausedUntil <= now {
		c.pausedUntil = 0
		c.tellPause(c.config.Load().PauseUntil)
	}
	next := min(c.demand.tick(now, c.progress), c.letters.tick(now))
	want := c.demand.want()
	if want > 0 {
		hungry = c.deliver(want, now)
	} else {
		c.demand.drained()
		if hungry = c.demand.holdsOut(); hungry {
			c.engine.Await()
			if c.demand.want() > 0 { // there is enough since a moment ago
				c.wake(time.Time{})
			}
		}
	}
	if want == 0 || c.pull != nil && c.pull.count == 0 {
		c.engine.Halt()
	}
	c.send()
	c.engine.Release(&c.out.page)
	if c.gone {
		return false
	}
	if c.pull != nil {
		next = min(next, c.pull.due) // a client may have been pinned
	}
	if c.pausedUntil != 0 {
		next = min(next, c.pausedUntil)
	}
	if idle := c.idleUntil(now); idle <= now {
		c.stream.consumers.expire(c)
	} else {
		next = min(next, idle)
	}
	c.sleep(next)
	return hungry
}

// progress is how far the consumer is.
func (c *consumer) progress() progress {
	s := c.engine.State()
	return progress{delivered: s.Delivered.Consumer, read: s.Scanned}
}

// deliver takes messages from the stream and finds out for whom they are.
func (c *consumer) deliver(want int, now int64) (hungry bool) {
	page := &c.out.page
	page.Tentative = true
	if err := c.engine.Take(c.ctx, want, page); err != nil {
		return true
	}
	if len(page.Deliveries) > 0 {
		c.delivered = now
	}
	for i := range page.Deliveries {
		d := &page.Deliveries[i]
		m := c.out.message(d, c.ackPrefix, c.config.Load().HeadersOnly)
		if !c.demand.take(&m, d, now) {
			c.giveBack(page.Deliveries[i:])
			break
		}
	}
	if !page.More {
		c.demand.drained()
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.awake = true
	return true
}

// giveBack returns messages that nobody was there for. The new ones go first and by themselves: so they count as never delivered.
func (c *consumer) giveBack(deliveries []engine.Delivery) {
	seqs := make([]uint64, len(deliveries))
	again := 0
	for i := range deliveries {
		seqs[i] = deliveries[i].Seq
		if deliveries[i].Attempts > 1 {
			again = i + 1
		}
	}
	c.engine.Return(seqs[again:])
	if again > 0 {
		c.engine.Return(seqs[:again])
	}
}

// send sends what has been gathered. Messages that nobody got go back to the stream.
func (c *consumer) send() {
	if len(c.out.batch) == 0 {
		return
	}
	c.stream.send(c.out.batch)
	var missed []uint64
	for i, seq := range c.out.from {
		if m := &c.out.batch[i]; seq != 0 && !m.Reached {
			missed = append(missed, seq)
			c.demand.lost(m.To)
		}
	}
	if len(missed) > 0 {
		c.engine.Return(missed)
	}
	c.out.reset()
}

// sleep has the consumer woken at a time, Unix ns, unless it is woken before that anyway.
func (c *consumer) sleep(until int64) {
	if until == never || until >= c.due {
		return
	}
	c.due = until
	c.stream.wheel.Arm(&c.timer, time.Duration(until-c.stream.now()), c.wake)
}
