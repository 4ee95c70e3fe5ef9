package api

// CheckUpdate returns an error if c cannot be updated to next. Both must be completed.
func (c *ConsumerConfig) CheckUpdate(next *ConsumerConfig) error {
	for _, rule := range []struct {
		broken bool
		text   string
	}{
		{c.DeliverPolicy != next.DeliverPolicy, "deliver policy can not be updated"},
		{c.MemoryStorage != next.MemoryStorage, "storage type can not be updated"},
		{c.Direct != next.Direct, "direct can not be updated"},
		{c.Sourcing != next.Sourcing, "sourcing can not be updated"},
		{c.StartSequence != next.StartSequence, "start sequence can not be updated"},
		{!c.Start().Equal(next.Start()), "start time can not be updated"},
		{c.AckPolicy != next.AckPolicy, "ack policy can not be updated"},
		{c.ReplayPolicy != next.ReplayPolicy, "replay policy can not be updated"},
		{c.IdleHeartbeat != next.IdleHeartbeat, "heart beats can not be updated"},
		{c.FlowControl != next.FlowControl, "flow control can not be updated"},
		{!c.Push() && next.Push(), "can not update pull consumer to push based"},
		{c.Push() && !next.Push(), "can not update push consumer to pull based"},
		{c.MaxWaiting != next.MaxWaiting, "max waiting can not be updated"},
	} {
		if rule.broken {
			return ErrConsumerCreate.With(rule.text)
		}
	}
	return nil
}
