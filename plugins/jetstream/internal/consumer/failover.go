package consumer

import (
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Pulls holds, by consumer, the subjects whose subscribers have to ask again after a change of leader: the reply
// subjects of waiting pull requests, and the deliver subjects of the hidden consumers of mirrors and sources.
type Pulls map[string][]string

// WaitingPulls returns the pull requests that wait for messages. previous is its result at the time since. That is
// kept for the consumers that no client has used in the meantime, so it may include requests that have ended.
func (s *Set) WaitingPulls(previous Pulls, since int64) Pulls {
	pulls := make(Pulls)
	for _, c := range s.All() {
		if c.hidden && c.push != nil {
			pulls[c.name] = []string{c.Config().DeliverSubject}
		}
		if c.pull == nil {
			continue
		}
		if c.activeAt.Load() < since {
			if inboxes := previous[c.name]; inboxes != nil {
				pulls[c.name] = inboxes
			}
			continue
		}
		c.call(func() {
			if inboxes := c.pull.Inboxes(); len(inboxes) > 0 {
				pulls[c.name] = inboxes
			}
		})
	}
	return pulls
}

// Resign is Close for a server that no longer leads the stream. The waiting pull requests get no status and are
// returned: a client that repeats its request before the next leader listens would find no responder.
func (s *Set) Resign() Pulls {
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	s.mu.Lock()
	s.closed, s.resigned = true, true
	s.mu.Unlock()
	pulls := make(Pulls)
	for _, c := range s.All() {
		if c.hidden && c.push != nil {
			pulls[c.name] = []string{c.Config().DeliverSubject}
		} else if c.pull != nil {
			c.unsubscribe()
			c.cancel()
			c.call(func() {
				c.stopped = true
				if inboxes := c.pull.Abandon(); len(inboxes) > 0 {
					pulls[c.name] = inboxes
				}
			})
		}
		c.stop(false)
		c.call(func() {
			delivered, acked := s.env.ToWall(c.deliveredAt), s.env.ToWall(c.ackedAt.Load())
			c.engine.SetActivity(engine.Activity{DeliveredAt: delivered, AckedAt: acked})
		})
	}
	return pulls
}

// Describe returns the replicated state of a consumer on a server that does not lead its stream. It returns nil for a
// hidden or unreadable one.
func Describe(stream string, e *engine.Consumer, now int64) *api.ConsumerInfo {
	stored, err := decodeStoredConfig(e.Config())
	if err != nil || stored.Config.Direct {
		return nil
	}
	state, activity := e.State(), e.Activity()
	info := &api.ConsumerInfo{
		Stream: stream, Name: e.Name(), Created: stored.Created, Config: &stored.Config,
		Delivered:     sequencePair(state.Delivered, activity.DeliveredAt),
		AckFloor:      sequencePair(state.Floor, activity.AckedAt),
		NumAckPending: state.Pending, NumRedelivered: state.Repeated, NumPending: state.Remaining,
		Time: nanotime.ToTime(now),
	}
	addConfiguredState(info)
	if until := stored.Config.PauseUntil; until.After(info.Time) {
		info.Paused = true
		info.PauseRemaining = until.Sub(info.Time)
	}
	if stored.Author != nil {
		addSelection(info, selectionCounts(state))
	}
	return info
}
