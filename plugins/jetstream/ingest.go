package jetstream

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/transform"
)

// queueForIngest copies a published message into the queue for the ingest transforms, which run once per drain of the
// inbox.
func (p *publisher) queueForIngest(m *broker.Message) {
	buf := slices.Concat(m.Subject, m.Reply, m.Payload)
	name, reply, payload := buf[:len(m.Subject)], buf[len(m.Subject):][:len(m.Reply)], buf[len(buf)-len(m.Payload):]
	queued := transform.Message{Subject: name, Reply: reply, Payload: payload[m.HeaderSize:]}
	if m.HeaderSize > 0 {
		queued.Header = payload[:m.HeaderSize]
	}
	p.ingestQueue = append(p.ingestQueue, queued)
	p.ingestConnections = append(p.ingestConnections, m.Connection)
}

// runIngest passes the queued messages through the ingest transforms and adds the results to the write batch. A message
// that becomes several gets one publish ack, that of the first.
func (p *publisher) runIngest() {
	if len(p.ingestQueue) == 0 {
		return
	}
	s := p.stream
	err := s.Broker.IngestFrom(s.Account, p.ingestQueue, p.ingestConnections, func(n int, result broker.Ingested) {
		if result.By != "" {
			original := &p.ingestQueue[n]
			p.add(&broker.Message{Subject: original.Subject, Reply: original.Reply}, transformRejection(result))
			return
		}
		for i, m := range result.Messages {
			if i > 0 {
				m.Reply = nil
			}
			payload := slices.Concat(m.Header, m.Payload)
			p.add(&broker.Message{Subject: m.Subject, Reply: m.Reply, HeaderSize: len(m.Header), Payload: payload}, nil)
		}
	})
	if err != nil {
		s.Log.Error("Ingest transforms failed; messages were not stored", "messages", len(p.ingestQueue), "error", err)
	}
	clear(p.ingestQueue)
	p.ingestQueue = p.ingestQueue[:0]
	p.ingestConnections = p.ingestConnections[:0]
}

func transformRejection(result broker.Ingested) error {
	return api.ErrStreamStoreFailed.With(fmt.Sprintf("rejected by %s: %s", result.By, result.Reason))
}

// Append validates and submits a batch of copied or scheduled messages. needsIngest selects those that pass the ingest
// transforms first.
func (s *stream) Append(b *engine.Batch, route intake.Route, needsIngest func(*engine.Message) bool) {
	if s.Broker.Ingests() {
		b = s.ingestBatch(b, route, needsIngest)
	}
	config := s.config.Load()
	for i := range b.Messages {
		var h wire.PublishHeaders
		config.normalize(&b.Messages[i], &h)
		s.validate(config.StreamConfig, &b.Messages[i], &h, route)
	}
	s.publisher.append(b)
}

// ingestBatch passes the selected messages of a batch through the ingest transforms, and returns the batch that
// replaces it. Each message leaves exactly one result that carries its tag, so that its sender learns the outcome.
func (s *stream) ingestBatch(in *engine.Batch, route intake.Route, selected func(*engine.Message) bool) *engine.Batch {
	var inputs []transform.Message
	var indexes []int // of the inputs in the batch
	for i := range in.Messages {
		if m := &in.Messages[i]; selected(m) {
			inputs = append(inputs, transform.Message{Subject: m.Subject, Header: m.Header, Payload: m.Body})
			indexes = append(indexes, i)
		}
	}
	if len(inputs) == 0 {
		return in
	}
	out, next := new(engine.Batch), 0 // out refers to the memory of in, which is therefore not recycled
	err := s.Broker.Ingest(s.Account, inputs, func(n int, result broker.Ingested) {
		out.Messages = append(out.Messages, in.Messages[next:indexes[n]]...)
		next = indexes[n] + 1
		appendIngested(out, in.Messages[indexes[n]], route, result)
	})
	for _, m := range in.Messages[next:] {
		m.Refusals[engine.OnArrival] = err
		out.Messages = append(out.Messages, m)
	}
	return out
}

// appendIngested appends the outputs of the ingest transforms for one message to a batch.
func appendIngested(b *engine.Batch, original engine.Message, route intake.Route, result broker.Ingested) {
	outputs := result.Messages
	switch {
	case result.By != "":
		original.Refusals[engine.OnArrival], outputs = transformRejection(result), nil
	case len(outputs) == 0:
		original.Refusals[engine.OnArrival], original.Chain = intake.ErrDropped, nil
	case route == intake.Mirrored: // a mirror has only one sequence for the message
		outputs = outputs[:1]
	}
	if len(outputs) == 0 {
		b.Messages = append(b.Messages, original)
	}
	for i, output := range outputs {
		m := original
		m.Subject, m.Header, m.Body = b.Keep(output.Subject), b.Keep(output.Header), b.Keep(output.Payload)
		if i < len(outputs)-1 { // only the last output completes the original
			m.Tag, m.Bookmark, m.Replaces = nil, nil, nil
		}
		b.Messages = append(b.Messages, m)
	}
}
