package webhooks

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// pullExpiry is short, because a request that a failed server has taken along is noticed only when it is overdue.
	pullExpiry = 2 * time.Second
	pullGrace  = time.Second
	// progressReports is how many are sent within the consumer's ack_wait.
	progressReports = 3
)

// pullState says what a puller's next pull request waits for.
type pullState uint8

const (
	pullReady   pullState = iota
	pullOpen              // the messages or the end of the previous request
	pullResting           // a pause after an error
	pullEnded             // there will be none
)

// puller fetches messages for the slots, and keeps those that it holds in progress. It has at most one pull request
// open. The consumers of nats.go cannot do this: they fetch ahead of a slow receiver too, and know nothing of split
// messages. Its fields belong to the goroutine of run.
type puller struct {
	*courier
	cancel context.CancelFunc // ends the courier's context
	tasks  *sync.WaitGroup
	nc     *nats.Conn
	inbox  string // the prefix of the reply subjects

	state    pullState
	pulls    int         // numbers the reply subjects
	expected int         // messages that the open request may still get
	room     int         // bytes likewise
	timer    *time.Timer // ends pullOpen and pullResting

	prefetch       prefetch
	pullsAhead     bool        // the latest request has asked for more than the free slots
	surplus        *time.Timer // runs while watchesSurplus is set
	watchesSurplus bool

	partial   *delivery          // a split message whose last part has not arrived
	queue     []*delivery        // those that wait for a slot or for the breaker
	due       *time.Timer        // ends the wait for the breaker
	slowUntil time.Time          // no request starts before, while none succeeds
	probe     *delivery          // in a slot, or nil
	held      map[*delivery]bool // those in the queue and in the slots
	heldSize  int                // their bytes
	finished  chan *delivery
	idle      chan *delivery // to the workers that wait for their next delivery

	ackWait  time.Duration
	progress *time.Ticker
}

func newPuller(c *courier, cancel context.CancelFunc, tasks *sync.WaitGroup) *puller {
	return &puller{
		courier: c, cancel: cancel, tasks: tasks, nc: c.js.Conn(), inbox: nats.NewInbox() + ".",
		held: make(map[*delivery]bool), finished: make(chan *delivery), idle: make(chan *delivery),
		timer: time.NewTimer(pullExpiry), due: time.NewTimer(maxProbeDelay), progress: time.NewTicker(time.Hour),
		surplus: time.NewTimer(surplusTime),
	}
}

// run returns when the endpoint drains or the connection has closed, and all slots are free.
func (p *puller) run() error {
	defer close(p.idle)
	defer p.timer.Stop()
	defer p.due.Stop()
	defer p.surplus.Stop()
	defer p.progress.Stop()
	defer p.acker.flush()
	sub, messages, err := p.subscribe()
	if err != nil {
		return err
	}
	draining := p.active.Done()
	for messages != nil || len(p.held) > 0 {
		p.fillSlots()
		if len(messages) == 0 {
			p.pull()
		}
		select {
		case m := <-messages:
			if m != nil {
				p.receive(m)
				continue
			}
			messages = nil
			p.cancel()
		case d := <-p.finished:
			p.freeSlot(d)
		case <-p.surplus.C:
			p.giveBackSurplus()
		case <-p.due.C:
		case <-p.breaker.changed:
		case <-p.timer.C:
			p.enter(pullReady, 0)
		case <-p.progress.C:
			for d := range p.held {
				_ = p.nc.Publish(d.reply, []byte("+WPI")) // fails only on a closed connection
			}
		case <-p.watcher.updated:
		case <-draining:
			draining = nil
			p.state = pullEnded
			_ = sub.Drain() // likewise
			// Only now may messages be given back, or the open pull request could get them again.
			p.cancel()
		}
	}
	return nil
}

// subscribe returns the messages of the inbox. The last one is nil.
func (p *puller) subscribe() (*nats.Subscription, <-chan *nats.Msg, error) {
	messages := make(chan *nats.Msg, 64)
	sub, err := p.nc.Subscribe(p.inbox+"*", func(m *nats.Msg) { messages <- m })
	if err != nil {
		return nil, nil, err
	}
	sub.SetClosedHandler(func(string) { messages <- nil })
	// The pull requests are the limit, and no part of a split message may be dropped. This also fails if the
	// subscription has ended before it got its handler.
	return sub, messages, sub.SetPendingLimits(-1, -1)
}

// enter changes the state, which lasts for the given time unless that is 0.
func (p *puller) enter(state pullState, duration time.Duration) {
	if p.state == pullEnded {
		return
	}
	p.state = state
	if duration > 0 {
		p.timer.Reset(duration)
	}
}

func (p *puller) pull() {
	consumer := p.watcher.current()
	if consumer.config == nil {
		return
	}
	if consumer.config.AckWait != p.ackWait {
		p.ackWait = consumer.config.AckWait
		p.progress.Reset(p.ackWait / progressReports)
	}
	if p.state != pullReady || consumer.paused {
		return
	}
	concurrency, ahead := p.target.Load().concurrency, 0
	if concurrency == 1 && len(p.queue) > 0 {
		return // nothing overtakes a message that waits for a repeat
	}
	if p.heldSize < prefetchBytes {
		ahead = p.prefetch.messages(concurrency, consumer)
	}
	batch, expiry := p.breaker.admission().demand(p.queue, p.busySlots(), concurrency, ahead), pullExpiry
	if batch <= 0 {
		return
	}
	maxBytes := 0
	if batch > concurrency {
		maxBytes = min(prefetchBytes, cmp.Or(consumer.config.MaxRequestMaxBytes, prefetchBytes))
	}
	if limit := consumer.config.MaxRequestBatch; limit > 0 {
		batch = min(batch, limit)
	}
	if limit := consumer.config.MaxRequestExpires; limit > 0 {
		expiry = min(expiry, limit)
	}
	p.pulls++
	p.expected = batch
	p.pullsAhead = ahead > 0
	p.room = cmp.Or(maxBytes, math.MaxInt)
	p.enter(pullOpen, expiry+pullGrace)
	request := fmt.Appendf(nil, `{"batch":%d,"expires":%d,"max_bytes":%d}`, batch, expiry, maxBytes)
	// This fails only on a closed connection, which ends the subscription.
	_ = p.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+p.stream+"."+p.consumer, p.replySubject(), request)
}

func (p *puller) replySubject() string { return p.inbox + strconv.Itoa(p.pulls) }

func (p *puller) receive(m *nats.Msg) {
	if strings.HasPrefix(m.Subject, p.inbox) { // a delivery has its stored subject
		p.receiveStatus(m)
		return
	}
	stored, err := m.Metadata()
	if err != nil {
		p.log.Warn("A webhook has got a message that is not from its consumer", "error", err)
		return
	}
	d := p.partial
	if d == nil || d.stored.Sequence != stored.Sequence { // an incomplete one is delivered again
		d = &delivery{stored: stored, receivedAt: time.Now(), fetchedAhead: p.pullsAhead}
		d.knownAt = d.receivedAt
	}
	d.parts = append(d.parts, m)
	d.size += m.Size()
	if isContinued(m.Reply) {
		p.partial = d
		return
	}
	p.partial = nil
	d.reply = m.Reply
	p.held[d] = true
	p.heldSize += d.size
	p.queue = append(p.queue, d)
	p.watchSurplus()
	p.counts.noteDelivery(stored.Timestamp)
	p.expected--
	p.room -= d.size
	if p.expected == 0 || p.room == 0 { // no status may follow
		p.enter(pullReady, 0)
	}
}

func (p *puller) receiveStatus(m *nats.Msg) {
	if m.Subject != p.replySubject() {
		return
	}
	status, reason := m.Header.Get("Status"), m.Header.Get("Description")
	switch {
	case status == "408", reason == "Batch Completed": // it has expired, or has left some of max_bytes
		p.enter(pullReady, 0)
	case reason == "Message Size Exceeds MaxBytes":
		p.prefetch = prefetch{} // so that the next request has no such limit
		p.enter(pullReady, 0)
	default:
		p.log.Debug("The pull request of a webhook has failed", "status", status, "reason", reason)
		p.watcher.stale.raise()
		p.enter(pullResting, retryInterval)
	}
}

func (p *puller) busySlots() int { return len(p.held) - len(p.queue) }

func (p *puller) freeSlot(d *delivery) {
	if p.probe == d {
		p.probe = nil
	}
	if d.answer == "" {
		p.prefetch = prefetch{}
		p.requeue(d)
		return
	}
	p.prefetch.noteDelivery(d.took)
	p.release(d, d.answer)
	if d.answer != ack || p.mayAwaitAcks() {
		p.acker.flush()
	}
}

// release hands d to the acker, which has room for it. No progress report follows.
func (p *puller) release(d *delivery, answer string) {
	delete(p.held, d)
	p.heldSize -= d.size
	p.acker.add(d.reply, answer)
}

// requeue puts d before the untried deliveries. The breaker needs their successes between its repeats.
func (p *puller) requeue(d *delivery) {
	at := slices.IndexFunc(p.queue, func(queued *delivery) bool { return queued.trial.isUntried() })
	if at < 0 {
		at = len(p.queue)
	}
	p.queue = slices.Insert(p.queue, at, d)
}

// mayAwaitAcks reports whether a message could be held up by acknowledgements that wait for their burst.
func (p *puller) mayAwaitAcks() bool {
	consumer := p.watcher.current().config
	runsDry := len(p.queue) < p.target.Load().concurrency // as at max_ack_pending
	return runsDry || consumer == nil || consumer.Metadata[api.OrderByKey] != "" || consumer.AckWait < time.Second
}

// choose returns the index of the queued delivery that starts now, or -1.
func (p *puller) choose() int {
	if p.ctx.Err() != nil {
		return 0 // its worker gives it back
	}
	a := p.breaker.admission()
	if a.isSlow() && time.Now().Before(p.slowUntil) {
		p.due.Reset(time.Until(p.slowUntil))
		return -1
	}
	i, wait := a.next(p.queue, p.probe != nil)
	if i < 0 {
		p.due.Reset(wait)
		return i
	}
	if a.isSlow() {
		p.slowUntil = time.Now().Add(slowInterval)
	}
	d := p.queue[i]
	d.trial.isProbe = a.needsProbe(&d.trial)
	if d.trial.isProbe {
		p.probe = d
	}
	return i
}

// fillSlots starts the queued deliveries that the breaker admits.
func (p *puller) fillSlots() {
	for len(p.queue) > 0 && p.busySlots() < p.target.Load().concurrency {
		i := p.choose()
		if i < 0 {
			return
		}
		d := p.queue[i]
		p.queue = slices.Delete(p.queue, i, i+1)
		select {
		case p.idle <- d:
		default:
			p.tasks.Go(func() { p.work(d) })
		}
	}
}

// work delivers until run returns. A new goroutine for each delivery would have to grow its stack each time.
func (p *puller) work(first *delivery) {
	p.deliver(first, p.finished)
	for d := range p.idle {
		p.deliver(d, p.finished)
	}
}
