package session

import (
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// receiver is a connection in the roles of [delivery.Subscriber] and [outbox.Owner]. Any goroutine calls it.
type receiver Conn

func (r *receiver) conn() *Conn { return (*Conn)(r) }

func (r *receiver) Type() auth.ConnectionType         { return r.connType }
func (r *receiver) User() string                      { return r.login.current().identity.User }
func (r *receiver) Name() string                      { return r.conn().describe().name }
func (r *receiver) Account() *account.Account         { return r.conn().Account() }
func (r *receiver) TracksReplies() bool               { return r.login.current().replies != nil }
func (r *receiver) Expire(sub *delivery.Subscription) { r.subs.remove(sub) }

func (r *receiver) Denies(sub *delivery.Subscription, subject []byte) bool {
	return withholds(r.login.current().permissions, sub.Subject(), sub.Queue(), subject)
}

func (r *receiver) DeniesStored(sub *delivery.Subscription, subject []byte) bool {
	if mqttcopy.IsRecord(subject) { // the caller also asks about the messages inside it
		return r.login.current().permissions.DeliveryDenied(subject, sub.Queue())
	}
	return r.Denies(sub, subject)
}

func (r *receiver) HasDenyList(sub *delivery.Subscription) bool {
	return r.login.current().permissions.NeedsDeliveryFilter(">", sub.Queue())
}

func (r *receiver) Delivering(sub *delivery.Subscription, subject []byte, m *delivery.Message) {
	if len(m.Reply) > 0 {
		if g := r.login.current(); g.replies != nil && !g.permissions.CanPublish(m.Reply) {
			g.replies.Track(m.Reply, r.manager.clock.Now())
		}
	}
	if r.target.Logged() {
		r.codec.LogDelivery(sub, subject, m)
	}
}

func (r *receiver) countSlowConsumer() {
	r.manager.slowConsumers.Add(1)
	r.Account().AddSlowConsumer()
}

// countLoss is for a slow consumer that is about to be closed.
func (r *receiver) countLoss() {
	r.manager.config.Dispatcher.Drops().Count(drops.SlowConsumer, max(r.target.Outbox().Unwritten(), 1))
}

func (r *receiver) Overflow() {
	r.countSlowConsumer()
	r.countLoss()
	if out := r.target.Outbox(); out.OverBudget() {
		r.conn().Noticef("Slow Consumer Detected: its queue exceeds its share of the server's memory budget")
	} else {
		r.conn().Noticef("Slow Consumer Detected: MaxPending of %d Exceeded", out.Limits().MaxPending)
	}
	r.conn().Close(SlowPending)
}

func (r *receiver) BacklogFull(cause error) {
	if r.conn().IsClosed() {
		return
	}
	r.countSlowConsumer()
	r.countLoss()
	r.conn().Noticef("Slow Consumer Detected: the deliver transforms of its account are behind: %v", cause)
	r.conn().Close(SlowPending)
}

func (r *receiver) Overdue(b outbox.QueueStats) (keep bool) {
	const format = "Slow Consumer %s: WriteDeadline of %v exceeded with %d chunks of %d total bytes."
	c, deadline := r.conn(), r.target.Outbox().Limits().Deadline
	if r.manager.settings.Load().RetryWrites {
		r.countSlowConsumer()
		c.Noticef(format, "State", deadline, b.Chunks, b.Bytes)
		return true
	}
	if r.description.Load() != nil || !r.manager.AuthRequired() {
		r.countSlowConsumer()
	}
	c.Noticef(format, "Detected", deadline, b.Chunks, b.Bytes)
	r.countLoss()
	c.Close(SlowDeadline)
	return false
}

func (r *receiver) Recovered(b outbox.QueueStats, took time.Duration) {
	r.conn().Noticef("Slow Consumer Recovered: Flush took %.3fs with %d chunks of %d total bytes.",
		took.Seconds(), b.Chunks, b.Bytes)
}

func (r *receiver) WriteFailed(err error) {
	r.conn().Debugf("Error writing to the client: %v", err)
	r.conn().finishInput()
}
