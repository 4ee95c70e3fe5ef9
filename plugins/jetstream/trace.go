package jetstream

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// trace returns the JetStream event of a traced message. It runs on the publisher's goroutine, before the stream gets
// the message, so the event is a forecast from the stream's present state.
func (s *stream) trace(m *broker.Message) *broker.StreamTrace {
	if m.Tag != tagPublish {
		return nil
	}
	config := s.config.Load()
	candidate := new(engine.Batch).Add(m.Subject, m.Header(), m.Body(), m.Reply)
	var h wire.PublishHeaders
	s.normalize(config, candidate, &h)
	if candidate.Refusals[engine.OnArrival] == nil {
		candidate.Refusals[engine.OnArrival] = checkMessage(config.StreamConfig, candidate, &h, intake.Published)
	}
	applyHeaders(config.StreamConfig, candidate, &h)
	wanted, err := s.engine.Preview(candidate)
	if err != nil {
		return &broker.StreamTrace{Stream: s.Name, Error: wire.PublishError(err).Description}
	}
	return &broker.StreamTrace{
		Stream: s.Name, Subject: string(candidate.Subject), NoInterest: !wanted,
		Duplicate: s.engine.DuplicateOf(candidate),
	}
}

// traceAPI adds no event to a trace. Having it keeps the API from executing trace-only requests.
func traceAPI(*broker.Message) *broker.StreamTrace { return nil }
