package jetstream

import (
	"time"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// info is what clients are told of the consumer.
func (c *consumer) info() (info *api.ConsumerInfo) {
	c.ask(func() { info = c.describe() })
	return info
}

// describe is info on the consumer's goroutine.
func (c *consumer) describe() *api.ConsumerInfo {
	now := c.stream.now()
	state, config := c.engine.State(), c.config.Load()
	// push.active may not have caught up with the subscriptions yet.
	bound := c.push != nil && c.stream.broker.Listens(c.stream.account, config.DeliverSubject, config.DeliverGroup)
	info := &api.ConsumerInfo{
		Stream: c.stream.name, Name: c.name, Created: c.created, Config: config,
		Delivered:     sequencePair(state.Delivered, c.delivered),
		AckFloor:      sequencePair(state.Floor, c.acked.Load()),
		NumAckPending: state.Pending, NumRedelivered: state.Repeated, NumPending: state.Remaining,
		PushBound: bound,
		Time:      time.Unix(0, now).UTC(),
	}
	if config.MaxDeliver == 1 {
		info.NumRedelivered = 0
	}
	if c.pull != nil {
		c.pull.tick(now, c.progress)
		c.pull.reap()
		info.NumWaiting = c.pull.count
		if len(config.PriorityGroups) > 0 {
			info.PriorityGroups = []api.PriorityGroupState{{Group: config.PriorityGroups[0], PinnedClientID: c.pull.pin.id, Pinned: timeOf(c.pull.pin.since)}}
		}
	}
	if c.paused(now) {
		info.Paused, info.PauseRemaining = true, config.PauseUntil.Sub(info.Time)
	}
	return info
}

func sequencePair(p engine.Position, active int64) api.SequencePair {
	return api.SequencePair{Consumer: p.Consumer, Stream: p.Stream, LastActive: timeOf(active)}
}

// timeOf is a time as clients are told it; 0 is none.
func timeOf(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// paused reports whether nothing is delivered for now.
func (c *consumer) paused(now int64) bool { return now < c.pausedUntil }
