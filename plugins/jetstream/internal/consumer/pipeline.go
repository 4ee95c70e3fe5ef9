package consumer

import (
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/delivery"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// In a replicated stream, a page is sent only after its commit. A pull request that arrives meanwhile would wait for
// that commit and then for its own. A pipeline fetches for such a request at once, so that the commits overlap.
//
// Only the fetch is early. The request is admitted after the earlier pages are sent, so it gets what it would get
// without the pipeline. Any other work for the consumer closes the pipeline, and waits until its pages are sent.

const (
	// slowCommit is the commit time above which a consumer uses a pipeline. Below it, requests wait and share a page,
	// which takes less CPU.
	slowCommit = 5 * time.Millisecond
	// pipelineBytes is the size of unsent messages at which a pipeline fetches no more.
	pipelineBytes = 256 << 10
)

// pipeline holds the pages of one step that wait for their commits.
type pipeline struct {
	consumer *Consumer
	pages    []*pendingPage // oldest first
	joined   []*pullRequest // taken from the mailbox after the last page was fetched
	closed   bool           // it takes no more requests and fetches no more
	dueAt    int64          // when the consumer's dead letters need a step

	requests, requested int // the requests that are not admitted yet, and the messages that they ask for
	messages, bytes     int // in pages

	// These go back to the engine at the end. Only then are they the newest deliveries, and keep their order.
	unassigned []engine.Delivery
	missed     []uint64
}

// pendingPage is a page that is not sent yet.
type pendingPage struct {
	engine.Page
	joined    []*pullRequest // are admitted just before the page is assigned
	fetchedAt int64
	bytes     int
}

var pendingPages = sync.Pool{New: func() any { return &pendingPage{Pipelined: true} }}

// assignPipelined is the assignFunc that uses a pipeline where it can. It takes pull requests from the mailbox, so all
// earlier tasks must have run.
func (c *Consumer) assignPipelined(limit int, now int64) {
	suitable := c.pull != nil && c.pull.AllowsFetchAhead() && c.selector == nil && c.takesAcks() && !c.stopped
	if c.commitTime <= slowCommit || !suitable || c.isPaced() {
		c.assign(limit, now)
		return
	}
	c.out.Page.Turn.End()
	p := pipeline{consumer: c, dueAt: c.deadLetters.Load().tick(now)}
	p.fetch(limit, now)
	p.run()
}

// run sends each page after its commit, and fetches further ones meanwhile.
func (p *pipeline) run() {
	c := p.consumer
	changed := make(chan struct{}, 1)
	c.mailbox.watch(changed)
	defer c.mailbox.watch(nil)
	for len(p.pages) > 0 {
		commit := p.pages[0].Commit()
		if commit == nil {
			p.finishOldest(nil)
			continue
		}
		p.extend()
		select {
		case err := <-commit:
			p.finishOldest(err)
		case <-c.ctx.Done():
			for len(p.pages) > 0 { // a later page must not be sent after an earlier one was dropped
				p.finishOldest(c.ctx.Err())
			}
		case <-changed:
		}
	}
	p.admit(p.joined)
	c.returnUnassigned(p.unassigned)
	c.returnMissed(p.missed)
}

// extend takes the new pull requests, and fetches the messages that no pending page has.
func (p *pipeline) extend() {
	c := p.consumer
	now := c.env.Now()
	mayExpire := time.Duration(now-p.pages[0].fetchedAt) >= c.Config().AckWait/2 // and be redelivered while unsent
	stepIsDue := now >= min(p.dueAt, c.pull.Deadline())
	if mayExpire || stepIsDue || c.isPaced() {
		p.closed = true
	}
	p.takeRequests()
	wanted := min(c.pull.Requested()+p.requested, delivery.MaxBatch) - p.messages
	if !p.closed && wanted > 0 && p.bytes < pipelineBytes {
		p.fetch(wanted, now)
	}
}

// takeRequests takes the pull requests at the front of the mailbox that are certain to be admitted.
func (p *pipeline) takeRequests() {
	c := p.consumer
	for !p.closed {
		next := c.mailbox.peek()
		if next == nil {
			return
		}
		r, isPull := next.(*pullRequest)
		valid := isPull && r.err == nil && !r.needsNewerAPI
		if !valid || !c.pull.WillAdmit(&r.options, p.requests) {
			p.closed = true
			return
		}
		c.mailbox.pop()
		p.joined = append(p.joined, r)
		p.requests++
		p.requested += requestedBy(r)
	}
}

func requestedBy(r *pullRequest) int { return min(r.options.Batch, delivery.MaxBatch) }

// fetch adds a page. An empty one is added only as the first.
func (p *pipeline) fetch(limit int, now int64) {
	c := p.consumer
	page := pendingPages.Get().(*pendingPage)
	fetched := c.mayFetch(now) && c.fetch(limit, &page.Page, now)
	if !fetched {
		p.closed = true
		p.release(page)
		return
	}
	if len(page.Deliveries) == 0 && len(p.pages) > 0 {
		if page.More {
			c.wake(time.Time{})
		}
		p.release(page)
		return
	}
	page.fetchedAt = now
	page.joined = p.joined
	p.joined = nil
	for i := range page.Deliveries {
		d := &page.Deliveries[i]
		page.bytes += d.Size()
		if d.Attempts > 1 { // a further read could hold it back until after the confirmation of a late ack
			p.closed = true
		}
	}
	p.pages = append(p.pages, page)
	p.messages += len(page.Deliveries)
	p.bytes += page.bytes
}

// finishOldest sends the oldest page, or drops it if its commit has failed. Its requests then go on waiting.
func (p *pipeline) finishOldest(commitErr error) {
	c, page := p.consumer, p.pages[0]
	p.pages = slices.Delete(p.pages, 0, 1)
	p.messages -= len(page.Deliveries)
	p.bytes -= page.bytes
	p.admit(page.joined)
	if commitErr == nil {
		p.send(page)
	}
	if commitErr != nil || p.hasLeftovers() {
		p.closed = true
	}
	p.release(page)
	if p.bytes < pipelineBytes && !c.awaitsBuffer { // a long pipeline must not keep it from other consumers
		c.buffer.Release()
	}
}

// hasLeftovers reports whether deliveries have to go back to the engine. Later ones must not overtake them.
func (p *pipeline) hasLeftovers() bool { return len(p.unassigned) > 0 || len(p.missed) > 0 }

// admit queues requests that the pipeline has taken. None depends on what earlier ones get; see Pull.WillAdmit.
func (p *pipeline) admit(requests []*pullRequest) {
	for _, r := range requests {
		p.consumer.admitPull(r, func() {})
		p.requests--
		p.requested -= requestedBy(r)
	}
}

func (p *pipeline) send(page *pendingPage) {
	c := p.consumer
	now := c.env.Now()
	rest := page.Deliveries
	if len(rest) > 0 {
		c.commitTime = time.Duration(now - page.fetchedAt)
	}
	c.unserved = 0
	c.pull.RecheckInterest()
	if !p.hasLeftovers() {
		rest = c.assignDeliveries(rest, now)
	}
	p.unassigned = append(p.unassigned, rest...)
	c.endPage(&page.Page, now)
	p.missed = append(p.missed, c.sendOutbox()...)
}

func (p *pipeline) release(page *pendingPage) {
	p.consumer.engine.Release(&page.Page)
	page.joined = nil
	page.bytes = 0
	pendingPages.Put(page)
}
