package jetstream

import (
	"context"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// reset has the consumer forget what it delivered and begin again at a sequence, with 0 behind what is settled. It returns
// the sequence.
func (s *consumers) reset(ctx context.Context, c *consumer, seq uint64) (uint64, error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	if seq == 0 {
		seq = c.engine.State().Floor.Stream + 1
	} else if err := s.mayReset(ctx, c.config.Load(), seq); err != nil {
		return 0, err
	}
	if err := c.engine.Reset(ctx, seq); err != nil {
		return 0, api.ErrConsumerInvalidReset.With(err)
	}
	c.acked.Store(0)
	c.ask(func() {
		c.delivered = 0
		if c.push != nil {
			c.push.flow = newFlowControl()
		}
	})
	return seq, nil
}

// mayReset tells why a client cannot move a consumer to a sequence: what it never was to get it does not get so.
func (s *consumers) mayReset(ctx context.Context, config *api.ConsumerConfig, seq uint64) error {
	switch config.DeliverPolicy {
	case api.DeliverAll:
		return nil
	case api.DeliverByStartSequence:
		if seq < config.StartSequence {
			return api.ErrConsumerInvalidReset.With("below start seq")
		}
		return nil
	case api.DeliverByStartTime:
		first, err := s.stream.sequenceAt(ctx, config.Start())
		if err == nil && seq < first {
			err = api.ErrConsumerInvalidReset.With("below start time")
		}
		return err
	}
	return api.ErrConsumerInvalidReset.With("not allowed")
}
