package mirror

import (
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// stalledHeartbeats is how many heartbeats may repeat a flow control request before its responses count as lost.
const stalledHeartbeats = 3

// flowStall counts the heartbeats in a row that repeat one flow control request.
type flowStall struct {
	request    string // its reply subject
	heartbeats int
}

// noteFlowRequest records the flow control request that a heartbeat repeats, which is empty if there is none. The
// stream info has an error while the responses to it do not arrive, as when a permission or a missing import stops
// them.
func (w *worker) noteFlowRequest(s *session, request []byte) {
	responseWaits := w.progress.uncommitted() > 0
	if string(request) != s.stall.request || len(request) == 0 || responseWaits {
		s.stall = flowStall{request: string(request)}
	}
	s.stall.heartbeats++
	if s.stall.heartbeats < stalledHeartbeats {
		w.unblock()
		return
	}
	if s.stall.heartbeats == stalledHeartbeats {
		w.env.Log.Warn("Copying is stalled because flow control responses do not reach the upstream",
			"upstream", w.upstream.Name, "subject", s.stall.request)
	}
	w.blocked.Store(api.ErrSourceConsumerFlowControlStalled)
	w.activity.failed(api.ErrSourceConsumerFlowControlStalled, w.env.Now())
}

// checkAckPolicy refuses an existing consumer that waits for other acknowledgements than the responses to flow control,
// because the worker sends none.
func (w *worker) checkAckPolicy(config *api.ConsumerConfig) error {
	switch {
	case w.ownsConsumer(), config.AckPolicy == api.AckFlowControl, config.AckPolicy == api.AckNone:
		return nil
	case w.isMirror:
		return api.ErrMirrorConsumerRequiresAckFC
	}
	return api.ErrSourceConsumerRequiresAckFC
}
