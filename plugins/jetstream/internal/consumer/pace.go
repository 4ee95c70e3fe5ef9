package consumer

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	transforms "github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/plugins/jetstream/internal/delivery"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// A consumer waits for the transforms of its page. Meanwhile it answers no request, and the pull requests for which
// the page is meant may expire. So it keeps its pages short.

const (
	// pageTime is how long the transforms should take for one page.
	pageTime = 100 * time.Millisecond
	// pageGrowth multiplies a slow page that the transforms have taken at once. Their time may not depend on its size.
	pageGrowth = 4
	// renewalsPerAckWait is how often in one ack wait the messages of a page get a new one while it is being sent.
	renewalsPerAckWait = 4
)

// pace is what a consumer knows of the transforms that can block its deliveries.
type pace struct {
	sending, selecting transforms.WaitPolicy
	timeouts           transforms.Timeouts

	// The next page may have limit messages, of which slowLimit pass a slow transform of the account. 0 stands for 1.
	limit, slowLimit int

	// These describe the current page.
	slow     int           // messages that pass a slow transform of the account
	selected time.Duration // the time that the selector has taken
}

// init returns the context for the selector of a consumer whose context is ctx. The consumers of a stream take turns
// on the way to their clients, so that many of them ask no more of a transform at once than one does.
func (p *pace) init(ctx context.Context, limiter *transforms.CallLimiter) context.Context {
	hasWaiters := func() bool { return ctx.Err() != nil } // a deletion or a handover waits for the consumer
	p.sending = transforms.WaitPolicy{HasWaiters: hasWaiters, Timeouts: &p.timeouts, Limiter: limiter}
	p.selecting = transforms.WaitPolicy{HasWaiters: hasWaiters, Timeouts: &p.timeouts}
	return p.selecting.Attach(ctx)
}

// endPage sizes the next page by the time that the current one has taken to send.
func (p *pace) endPage(messages int, sent time.Duration) {
	took, yields := max(p.selected+sent, 1), p.sending.TakeYields()+p.selecting.TakeYields()
	next := func(messages, limit int) int {
		fitting := int(min(time.Duration(messages)*pageTime/took, delivery.MaxBatch))
		if yields > 0 {
			return fitting
		}
		return max(fitting, pageGrowth*messages, limit)
	}
	p.limit = next(messages, p.limit)
	if p.slow > 0 {
		p.slowLimit = next(p.slow, p.slowLimit)
	}
	p.slow = 0
	p.selected = 0
}

// mayWaitForTransforms reports whether the consumer has to keep its pace. A forward sizes its own pages.
func (c *Consumer) mayWaitForTransforms() bool {
	hasTransform := c.selector != nil && c.selector.Spec.Transform != ""
	return (hasTransform || contract.Of(c.env.Broker).Transforms().EgressMayWait()) && c.activeForwarder() == nil
}

// isPaced reports whether transforms keep the consumer's pages small.
func (c *Consumer) isPaced() bool {
	return c.pace.limit < delivery.MaxBatch && c.mayWaitForTransforms()
}

// fetchAtPace fills a page with at most limit messages, or with fewer if they would take long.
func (c *Consumer) fetchAtPace(limit int, page *engine.Page) error {
	if !c.mayWaitForTransforms() {
		return c.engine.Fetch(c.fetchCtx, limit, page)
	}
	began := c.env.Now()
	err := c.engine.Fetch(c.fetchCtx, min(limit, max(c.pace.limit, 1)), page)
	if c.selector != nil {
		c.pace.selected = time.Duration(c.env.Now() - began)
	} else {
		c.cutAtSlowLimit(page)
	}
	return err
}

// cutAtSlowLimit gives the engine back the end of a page that has too many messages for slow transforms. The pages
// before it may have had none, and so say nothing of their pace.
func (c *Consumer) cutAtSlowLimit(page *engine.Page) {
	configured := contract.Of(c.env.Broker).Transforms()
	c.pace.slow = 0
	for i := range page.Deliveries {
		if !configured.IsSlowAtEgress(c.env.Account, page.Deliveries[i].Subject) {
			continue
		}
		if c.pace.slow == max(c.pace.slowLimit, 1) {
			c.returnUnassigned(page.Deliveries[i:])
			page.Deliveries = page.Deliveries[:i]
			page.More = true
			return
		}
		c.pace.slow++
	}
}

// sendAtPace sends the outbox, and waits for its transforms.
func (c *Consumer) sendAtPace() {
	if !c.mayWaitForTransforms() {
		c.sendAndWait()
		return
	}
	isStatus := func(seq uint64) bool { return seq == 0 }
	seqs := slices.DeleteFunc(slices.Clone(c.out.Seqs), isStatus)
	if len(seqs) == 0 {
		c.sendAndWait()
		return
	}
	if c.takesAcks() {
		stop := c.renewAckWaits(seqs)
		defer stop()
	}
	began := c.env.Now()
	c.sendAndWait()
	c.pace.endPage(len(seqs), time.Duration(c.env.Now()-began))
}

func (c *Consumer) sendAndWait() {
	err := contract.ServiceOf(c.set.service).SendAndWait(c.out.Page.Turn, &c.pace.sending, c.env.Account, c.out.Messages)
	if err != nil {
		c.env.Log.Debug("Failed to send messages", "error", err)
	}
}

// renewAckWaits keeps the ack waits of some messages from ending, until stop is called. A message that has not left
// the server must not use up its deliveries.
func (c *Consumer) renewAckWaits(seqs []uint64) (stop func()) {
	interval := c.Config().AckWait / renewalsPerAckWait
	ctx, cancel := context.WithCancel(c.ctx)
	timer := new(clock.Timer)
	var renew func(time.Time)
	renew = func(time.Time) {
		if ctx.Err() == nil {
			go engine.RenewAckWaits(c.engine, seqs) // the wheel must not wait for the stream
			c.env.Wheel.Arm(timer, interval, renew)
		}
	}
	c.env.Wheel.Arm(timer, interval, renew)
	return func() {
		cancel()
		c.env.Wheel.Stop(timer)
	}
}
