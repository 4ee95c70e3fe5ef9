package jetstream

import "github.com/trellismq/trellis/plugins/jetstream/api"

// source makes the consumer by which another stream copies this one. Where messages go once consumers are done with them, the consumer is one that stays and
// acknowledges, so that none goes before it is copied; it goes on behind what is acknowledged when it is asked for again. Elsewhere each attempt has one of its own.
func (s *consumers) source(by *request, r *api.ConsumerCreateRequest) (*api.ConsumerInfo, error) {
	c := &r.Config
	if s.stream.configuration().Retention == api.LimitsRetention {
		c.Name += "-" + randomName()
		if limit := s.stream.configuration().ConsumerLimits.InactiveThreshold; limit > 0 {
			c.InactiveThreshold = min(c.InactiveThreshold, limit)
		}
		return s.create(by, r)
	}
	c.Direct, c.Durable, c.AckPolicy = false, c.Name, api.AckFlowControl
	c.AckWait, c.MaxDeliver, c.InactiveThreshold = 0, 0, 0
	before, err := s.get(c.Name)
	if err != nil {
		return s.create(by, r)
	}
	old := before.config.Load()
	c.DeliverPolicy, c.StartSequence, c.StartTime = old.DeliverPolicy, old.StartSequence, old.StartTime
	if _, err := s.create(by, r); err != nil {
		return nil, err
	}
	if _, err := s.reset(by, before, 0); err != nil {
		return nil, err
	}
	return before.info(), nil
}
