package online

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file finds the mirrors and sources that work on Trellis, and would fail or copy other messages on nats-server.

// linkAckTime exceeds the time in which an idle mirror or source acknowledges what it has stored.
const linkAckTime = 5 * time.Second

// examineLinkSettings adds the problems that the stream's own description shows.
func (s *backStream) examineLinkSettings(context.Context) error {
	if s.config.Sealed { // it takes no more messages
		return nil
	}
	for _, o := range originsOf(s.config) {
		r := s.original.stream.reportOn(o)
		if r == nil { // examineLinks waits for it
			continue
		}
		if o.StartTime != nil && r.Seq == 0 && overflows(*o.StartTime) && o.StartTime.After(time.Now()) {
			s.refuses("its link to %q has an opt_start_time after the year 2262, and nats-server would take that for "+
				"another time: remove the link, or give it an earlier time", o.Name)
		}
		if s.config.Mirror != nil && r.Error != nil && strings.Contains(r.Error.Error(), "was restored or recreated") {
			s.refuses("it has stopped, and nats-server would let it skip messages: %v", r.Error)
		}
	}
	return nil
}

// overflows reports whether a time is beyond the nanoseconds that nats-server computes with.
func overflows(t time.Time) bool { return !time.Unix(0, t.UnixNano()).Equal(t) }

// examineUpstreams adds a problem for each upstream on which nats-server would refuse the consumer of a link.
func (s *backStream) examineUpstreams() {
	if s.config == nil || s.config.Sealed {
		return
	}
	for _, o := range originsOf(s.config) {
		for _, upstream := range s.upstreams {
			if upstream.name == o.Name && upstream.config != nil {
				s.examineUpstream(o, upstream)
			}
		}
	}
}

func (s *backStream) examineUpstream(o *api.StreamSource, upstream *backStream) {
	if o.Consumer != nil {
		if i := upstream.original.consumer(o.Consumer.Name); i != nil && i.config.AckPolicy == api.AckNone {
			s.refuses("it copies %q through the consumer %q, whose ack_policy none nats-server refuses for that: "+
				"create the consumer again with ack_policy flow_control and opt_start_seq %d",
				o.Name, i.Name, i.Delivered.Stream+1)
		}
		return
	}
	// With other retention, the link's consumer has acknowledgements.
	if upstream.config.Retention == api.LimitsRetention && upstream.config.ConsumerLimits.MaxAckPending > 0 {
		s.refuses("nats-server cannot copy from its upstream %q, which has consumer_limits.max_ack_pending: remove "+
			"that setting from the upstream", o.Name)
	}
}

// servesLink reports whether the consumer is one that a mirror or source can name. nats-server resets such a consumer
// whenever the link connects.
func (i *consumerInfo) servesLink() bool { return i.config.AckPolicy == api.AckFlowControl }

// lookAtRest describes the original once its links have acknowledged what they have copied. A later acknowledgement
// would remove messages from a work queue or interest stream, which counts as a change. A link that is blocked or gone
// acknowledges nothing, so the wait is bounded.
func (s *backStream) lookAtRest(ctx context.Context) (view, error) {
	awaitsAck := func(i *consumerInfo) bool { return i.servesLink() && i.NumAckPending > 0 }
	for began := time.Now(); ; {
		v, err := s.look(ctx, s.account.from)
		if err != nil {
			return v, err
		}
		mayChange := v.stream.config.Retention != api.LimitsRetention && slices.ContainsFunc(v.consumers, awaitsAck)
		if !mayChange || time.Since(began) > linkAckTime {
			return v, nil
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return v, context.Cause(ctx)
		}
	}
}
