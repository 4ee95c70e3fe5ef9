package engine

import "time"

// expireLocked has everything delivered again that is due.
func (c *Consumer) expireLocked(now int64) {
	c.ledger.expireBy(now)
	c.movedLocked()
}

// armLocked has the engine's wheel wake the consumer when something is due, or when its pause ends. A wake-up that comes too early only
// arms the next one, so most acknowledgements need not look at the clock.
func (c *Consumer) armLocked() {
	at, ok := c.ledger.deadline()
	if pause := c.settings.Paused; !pause.IsZero() && (!ok || pause.Before(time.Unix(0, at))) && c.pausedLocked(c.stream.engine.clock.Now()) {
		at, ok = int64(pause.Sub(time.Unix(0, 0))), true // unlike UnixNano, it does not wrap around
	}
	if !ok || c.alarm != 0 && c.alarm <= at {
		return
	}
	c.alarm = at
	e := c.stream.engine
	e.wheel.Arm(&c.timer, time.Unix(0, at).Sub(e.clock.Now()), func(time.Time) { e.tasks.Go(c.wake) })
}

// wake looks what is due.
func (c *Consumer) wake() {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	c.alarm = 0
	if c.gone || s.stopped != nil {
		return
	}
	now := s.engine.clock.Now()
	c.expireLocked(now.UnixNano())
	if !c.settings.Paused.IsZero() && !c.pausedLocked(now) {
		c.readyLocked()
	}
}
