package engine

import "github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"

// Activity holds the times of a consumer's last delivery and last acknowledgement, in Unix nanoseconds; 0 means none.
// They are not stored. While a replica leads, its frontend keeps them. A follower takes them from the changes that it
// replays, so that they survive an election.
type Activity struct{ DeliveredAt, AckedAt int64 }

// Activity returns the times that SetActivity or a follower has recorded.
func (c *Consumer) Activity() Activity {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return c.activity
}

// SetActivity hands the frontend's times over when its replica stops leading.
func (c *Consumer) SetActivity(a Activity) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.activity = a
}

// followLocked replays changes of the leader, and records their time.
func (c *Consumer) followLocked(encoded []byte) error {
	before := c.acks.Delivered().Consumer
	tracked := c.acks.TrackAcked
	c.acks.TrackAcked = true
	err := c.acks.Replay(encoded)
	c.acks.TrackAcked = tracked
	c.chargeHeldLocked()
	after := c.acks.Delivered().Consumer
	switch {
	case after == 0: // the consumer is new, or was reset
		c.activity = Activity{}
	case before == 0 && ackstate.IsSnapshot(encoded): // an update has reloaded it
	case after > before:
		c.activity.DeliveredAt = c.stream.engine.wallTime()
	}
	if len(c.acks.Acked) > 0 && c.settings.policy().Mode != ackstate.AckNone {
		c.activity.AckedAt = c.stream.engine.wallTime()
	}
	return err
}

// replayLocked replays changes from the store.
func (c *Consumer) replayLocked(encoded []byte) error {
	defer c.chargeHeldLocked()
	return c.acks.Replay(encoded)
}
