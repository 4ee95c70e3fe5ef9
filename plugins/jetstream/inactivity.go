package jetstream

// idleUntil is when a consumer that nobody uses goes, Unix ns; never if it stays.
func (c *consumer) idleUntil(now int64) int64 {
	threshold := c.config.Load().InactiveThreshold
	if threshold == 0 {
		return never
	}
	used := max(c.used.Load(), c.delivered)
	if c.push != nil {
		if c.push.active {
			return never
		}
		return instantAfter(used, threshold)
	}
	until := instantAfter(max(used, c.pull.expired), threshold)
	if until <= now && c.pull.count > 0 {
		c.pull.reap()
		if c.pull.count > 0 {
			return instantAfter(now, threshold)
		}
	}
	if until <= now {
		if last := c.engine.State().Patience; !last.IsZero() {
			until = max(until, instantAfter(last.UnixNano(), threshold))
		}
	}
	return until
}
