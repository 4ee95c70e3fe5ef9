package consumer

import (
	"time"

	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// A job that transforms withhold from one worker waits in the engine as a delayed message, and [delivery.Aside] decides
// when it is offered to another. The consumer keeps renewing the delay. So the delay ends only if the consumer has lost
// its list of jobs, as in a restart, and the job then comes again like any other.

const (
	asideDelay   = 30 * time.Second
	asideRenewal = asideDelay / 2
)

// setAside keeps a job for other workers than the one from which it was withheld.
func (c *Consumer) setAside(ack engine.Acknowledgement, report withheld.Report) {
	ack.Delay = asideDelay
	taken := engine.SetAside(c.engine, ack)
	if !taken {
		return
	}
	c.post(func() {
		c.demand.SetAside(ack.Seq, ack.Position, report.Reader)
		c.demand.Withheld(ack.Position, report.Size)
		c.renewAsideAt = min(c.renewAsideAt, nanotime.Add(c.env.Now(), asideRenewal))
	})
}

// renewAside keeps the jobs aside, and returns when to call it again.
func (c *Consumer) renewAside(now int64) int64 {
	if now < c.renewAsideAt {
		return c.renewAsideAt
	}
	aside := c.demand.Aside()
	seqs := aside.Seqs()
	finished := engine.KeepAside(c.engine, seqs, asideDelay)
	aside.Forget(finished)
	if c.pull != nil {
		c.pull.ForgetReaders()
	}
	c.renewAsideAt = nanotime.Never
	if len(finished) < len(seqs) {
		c.renewAsideAt = nanotime.Add(now, asideRenewal)
	}
	return c.renewAsideAt
}

// assignWithAside calls assign, after it has queued the jobs that the waiting workers may be allowed to see.
func (c *Consumer) assignWithAside(assign assignFunc, wanted int, now int64) {
	recalled := c.demand.Recall(engine.RoomForRecall(c.engine, wanted), now)
	if len(recalled) > 0 {
		engine.Recall(c.engine, recalled)
	}
	unsent := len(c.out.Messages)
	assign(wanted, now)
	if len(recalled) > 0 || len(c.out.Messages) > unsent { // the engine cannot know that further jobs may go
		c.wake(time.Time{})
	}
}
