package jetstream

import (
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/transform"
)

// arrive keeps a message until transformers on ingest have seen those that came together
// with it. It runs on the service's goroutine.
func (s *stream) arrive(m *broker.Message) {
	memory := slices.Concat(m.Subject, m.Reply, m.Payload)
	subject, reply := memory[:len(m.Subject)], memory[len(m.Subject):len(m.Subject)+len(m.Reply)]
	payload := memory[len(m.Subject)+len(m.Reply):]
	arrived := transform.Message{Subject: subject, Reply: reply, Payload: payload[m.HeaderSize:]}
	if m.HeaderSize > 0 {
		arrived.Header = payload[:m.HeaderSize]
	}
	s.arrived = append(s.arrived, arrived)
}

// ingest takes what transformers make of the messages that have arrived. Whoever has
// published one that becomes several gets one answer.
func (s *stream) ingest() {
	if len(s.arrived) == 0 {
		return
	}
	err := s.broker.Ingest(s.account, s.arrived, func(n int, became broker.Ingested) {
		if became.By != "" {
			s.take(&broker.Message{Subject: s.arrived[n].Subject, Reply: s.arrived[n].Reply}, rejectionOf(became))
			return
		}
		for i, m := range became.Messages {
			if i > 0 {
				m.Reply = nil
			}
			payload := slices.Concat(m.Header, m.Payload)
			s.take(&broker.Message{Subject: m.Subject, Reply: m.Reply, HeaderSize: len(m.Header), Payload: payload}, nil)
		}
	})
	if err != nil {
		s.log.Error("messages are lost", "messages", len(s.arrived), "error", err)
	}
	clear(s.arrived)
	s.arrived = s.arrived[:0]
}

func rejectionOf(became broker.Ingested) error {
	return api.ErrStreamStoreFailed.With(fmt.Sprintf("rejected by %s: %s", became.By, became.Reason))
}

// errDropped is the refusal of a copied or scheduled message that an ingest transform has dropped. It counts as done.
var errDropped = errors.New("dropped by a transform")

// ingestBatch passes the selected messages of a batch through the ingest transforms, and returns the batch that
// replaces it. Each message leaves exactly one result that carries its tag, so that its sender learns the outcome.
func (s *stream) ingestBatch(in *engine.Batch, by route, selected func(*engine.Message) bool) *engine.Batch {
	var shown []transform.Message
	var indexes []int
	for i := range in.Messages {
		if m := &in.Messages[i]; selected(m) {
			shown = append(shown, transform.Message{Subject: m.Subject, Header: m.Header, Payload: m.Body})
			indexes = append(indexes, i)
		}
	}
	if len(shown) == 0 {
		return in
	}
	out, next := new(engine.Batch), 0 // it refers to the memory of in, which is therefore not reused
	err := s.broker.Ingest(s.account, shown, func(n int, became broker.Ingested) {
		out.Messages = append(out.Messages, in.Messages[next:indexes[n]]...)
		next = indexes[n] + 1
		appendIngested(out, in.Messages[indexes[n]], by, became)
	})
	for _, m := range in.Messages[next:] {
		m.Refusals[engine.OnArrival] = err
		out.Messages = append(out.Messages, m)
	}
	return out
}

// appendIngested appends to a batch what the ingest transforms have made of a message.
func appendIngested(b *engine.Batch, original engine.Message, by route, became broker.Ingested) {
	results := became.Messages
	switch {
	case became.By != "":
		original.Refusals[engine.OnArrival], results = rejectionOf(became), nil
	case len(results) == 0:
		original.Refusals[engine.OnArrival], original.Chain = errDropped, nil
	case by == routeMirror: // it has one sequence for the message
		results = results[:1]
	}
	if len(results) == 0 {
		b.Messages = append(b.Messages, original)
	}
	for i, result := range results {
		m := original
		m.Subject, m.Header, m.Body = b.Keep(result.Subject), b.Keep(result.Header), b.Keep(result.Payload)
		if i < len(results)-1 { // only the last one completes the original
			m.Tag, m.Bookmark, m.Replaces = nil, nil, nil
		}
		b.Messages = append(b.Messages, m)
	}
}
