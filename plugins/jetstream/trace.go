package jetstream

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
)

// trace returns the JetStream event of a traced message. It runs on the publisher's goroutine, before the stream gets
// the message, so the event is a forecast from the stream's present state.
func (s *stream) trace(m *broker.Message) *broker.StreamTrace {
	if m.Tag != tagPublish {
		return nil
	}
	f := s.form.Load()
	candidate := new(engine.Batch).Add(m.Subject, m.Header(), m.Body(), m.Reply)
	var d directions
	f.normalize(candidate, &d)
	candidate.Refusals[engine.OnArrival] = objection(f.config, candidate, &d)
	direct(f.config, candidate, &d)
	wanted, err := s.engine.Preview(candidate)
	if err != nil {
		return &broker.StreamTrace{Stream: s.name, Error: refusalOf(err).Description}
	}
	return &broker.StreamTrace{Stream: s.name, Subject: string(candidate.Subject), NoInterest: !wanted}
}

// traceAPI adds no event to a trace. Having it keeps the API from executing trace-only requests.
func traceAPI(*broker.Message) *broker.StreamTrace { return nil }
