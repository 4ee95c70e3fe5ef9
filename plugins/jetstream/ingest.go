package jetstream

import (
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/transform"
)

var errMirrorSplit = api.ErrStreamStoreFailed.With(
	"a transform has split the message, but a mirror has only one sequence for it: use a source")

// ingestQueue holds the published messages that wait for the ingest transforms.
type ingestQueue struct {
	publishes   []queuedPublish
	messages    []transform.Message // the parts of each publish; several if an earlier hook has split it
	connections []uint64            // that published each of messages
}

// queuedPublish is a published message in an ingestQueue.
type queuedPublish struct {
	last      int // the index of its last part
	reply     []byte
	collected bool // a server waits on reply for the outcome; see package split
	rejection error
	drop      pipeline.Drop // of its parts so far
}

func (q *ingestQueue) add(publish queuedPublish, connection uint64, parts ...transform.Message) {
	q.messages = append(q.messages, parts...)
	for range parts {
		q.connections = append(q.connections, connection)
	}
	publish.last = len(q.messages) - 1
	q.publishes = append(q.publishes, publish)
}

func (q *ingestQueue) reset() {
	clear(q.publishes)
	clear(q.messages)
	*q = ingestQueue{q.publishes[:0], q.messages[:0], q.connections[:0]}
}

// needsIngest reports whether the configuration that the message in hand has passed so far has ingest transforms.
func (p *publisher) needsIngest() bool { return contract.ServiceOf(p.stream.service).NeedsIngest() }

// queueForIngest copies a published message into the queue for the ingest transforms, which run once per drain of the
// inbox.
func (p *publisher) queueForIngest(m *broker.Message) {
	buf := slices.Concat(m.Subject, m.Reply, m.Payload)
	name, reply, payload := buf[:len(m.Subject)], buf[len(m.Subject):][:len(m.Reply)], buf[len(buf)-len(m.Payload):]
	queued := transform.Message{Subject: name, Reply: reply, Payload: payload[m.HeaderSize:]}
	if m.HeaderSize > 0 {
		queued.Header = payload[:m.HeaderSize]
	}
	p.ingest.add(queuedPublish{reply: reply}, m.Connection, queued)
}

// runIngest passes the queued messages through the ingest transforms and adds the results to the write batch.
func (p *publisher) runIngest() {
	s, q := p.stream, &p.ingest
	if len(q.publishes) == 0 {
		return
	}
	s.turn().Leave()
	transforms, open := contract.ServiceOf(s.service).AcquireIngest()
	if transforms != nil {
		defer transforms.Release()
	}
	if !open || p.window.Closed() && !s.isStandIn() {
		p.skipIngest()
		return
	}
	p.ingesting.Add(int64(len(q.messages)))
	publishes := q.publishes
	var earlier []transform.Message // the results for the earlier parts of publishes[0]
	unsubmitted := 0                // bytes
	take := func(n int, outputs []transform.Message, r rejection.Rejection, drop pipeline.Drop) {
		current := &publishes[0]
		current.drop.Merge(drop)
		if r.By != "" && current.rejection == nil {
			current.rejection = r
		}
		if n < current.last {
			earlier = appendClones(earlier, outputs)
			return
		}
		if len(earlier) > 0 {
			outputs = append(earlier, outputs...)
		}
		p.addIngested(current, &q.messages[n], outputs)
		unsubmitted += ingestedSize(outputs)
		if unsubmitted >= pipeline.StepBytes {
			p.submit()
			unsubmitted = 0
		}
		earlier = nil
		publishes = publishes[1:]
	}
	// The earlier messages are stored and acknowledged while a transform waits for the later ones.
	published := runner.Published{Messages: q.messages, Connections: q.connections, BeforeWait: p.submit}
	err := s.Delegate().In(transforms).IngestPublished(published, take)
	if errors.Is(err, runner.ErrIngestCancelled) {
		p.window.Close()
		q.publishes = publishes
		p.skipIngest()
	} else if err != nil {
		s.Log.Error("Ingest transforms failed; messages were not stored", "messages", len(q.publishes), "error", err)
	}
	q.reset()
}

// skipIngest adds the queued messages to a write batch that is going to be declined.
func (p *publisher) skipIngest() {
	q := &p.ingest
	for _, publish := range q.publishes {
		publish.rejection = errStreamEnded
		p.addIngested(&publish, &q.messages[publish.last], nil)
	}
	q.reset()
}

func ingestedSize(messages []transform.Message) (size int) {
	for _, m := range messages {
		size += len(m.Subject) + len(m.Header) + len(m.Payload)
	}
	return size
}

func appendClones(dst, messages []transform.Message) []transform.Message {
	for _, m := range messages {
		dst = append(dst, transform.Message{
			Subject: slices.Clone(m.Subject), Reply: slices.Clone(m.Reply),
			Header: slices.Clone(m.Header), Payload: slices.Clone(m.Payload),
		})
	}
	return dst
}

// Append validates and submits a batch of copied or scheduled messages. needsIngest selects those that pass the ingest
// transforms first.
func (s *stream) Append(b *engine.Batch, route intake.Route, needsIngest func(*engine.Message) bool) {
	s.AppendAs(s.Delegate(), b, route, needsIngest)
}

// AppendAs is Append with the transforms of a delegate.
func (s *stream) AppendAs(
	g runner.Delegate, b *engine.Batch, route intake.Route, needsIngest func(*engine.Message) bool,
) {
	if g.Ingests() {
		b = s.ingestBatch(g, b, route, needsIngest)
	}
	s.validateAndSubmit(b, route)
}

func (s *stream) validateAndSubmit(b *engine.Batch, route intake.Route) {
	config := s.config.Load()
	for i := range b.Messages {
		if b.Messages[i].Refusals[engine.OnArrival] == intake.ErrDropped { // another refusal would pause the copying
			continue
		}
		var h wire.PublishHeaders
		s.normalize(config, &b.Messages[i], &h)
		s.validate(config.StreamConfig, &b.Messages[i], &h, route)
	}
	joinContinued(b.Messages)
	s.publisher.append(b)
}

// ingestBatch passes the selected messages of a batch through the ingest transforms, and returns the batch that
// replaces it. Each message leaves exactly one result that carries its tag, so that its sender learns the outcome.
// If the results grow large, it submits the earlier ones itself.
func (s *stream) ingestBatch(
	g runner.Delegate, in *engine.Batch, route intake.Route, selected func(*engine.Message) bool,
) *engine.Batch {
	var inputs []transform.Message
	var indexes []int // of the inputs in the batch
	var retries []runner.Retry
	for i := range in.Messages {
		if m := &in.Messages[i]; selected(m) {
			inputs = append(inputs, transform.Message{Subject: m.Subject, Header: m.Header, Payload: m.Body})
			indexes = append(indexes, i)
			retries = append(retries, retriedOf(in.Messages[i:]))
			if route != intake.Scheduled && len(m.Body) == 0 && marker.Deletes(m.Header) { // under any new subject
				inputs[len(inputs)-1].Reply = []byte(marker.Reply)
			}
		}
	}
	if len(inputs) == 0 {
		return in
	}
	out, next := new(engine.Batch), 0 // out refers to the memory of in, which is therefore not recycled
	unsubmitted := 0                  // bytes
	take := func(n int, outputs []transform.Message, r rejection.Rejection, _ pipeline.Drop) {
		if r.By != "" {
			retriedOf(in.Messages[indexes[n]:]).NoteRejected()
		}
		out.Messages = append(out.Messages, in.Messages[next:indexes[n]]...)
		next = indexes[n] + 1
		if route == intake.Sourced && s.Config().AllowCounter {
			outputs = withSourceHeader(outputs, in.Messages[indexes[n]].Header)
		}
		appendIngested(out, in.Messages[indexes[n]], route, outputs, r)
		unsubmitted += ingestedSize(outputs)
		if unsubmitted >= pipeline.StepBytes && next < len(in.Messages) && !in.Messages[next-1].Continued {
			s.validateAndSubmit(out, route)
			out, unsubmitted = new(engine.Batch), 0
		}
	}
	err := g.Ingest(inputs, retries, take)
	if errors.Is(err, runner.ErrIngestCancelled) { // the messages are declined, and so copied or scheduled again
		s.publisher.window.Close()
	}
	for _, m := range in.Messages[next:] {
		m.Refusals[engine.OnArrival] = err
		out.Messages = append(out.Messages, m)
	}
	return out
}

// withSourceHeader gives the outputs for a sourced message its Nats-Stream-Source again. Only that field tells a
// counter that the body is the upstream's total. Without it, increments that the upstream has not kept would be lost.
func withSourceHeader(outputs []transform.Message, original []byte) []transform.Message {
	source := header.Get(original, wire.HeaderStreamSource)
	outputs = slices.Clone(outputs)
	for i := range outputs {
		if m := &outputs[i]; !header.Has(m.Header, wire.HeaderStreamSource) {
			m.Header = header.AppendSet(nil, m.Header, wire.HeaderStreamSource, source)
		}
	}
	return outputs
}

// retriedOf returns the tag of the first of some copied or scheduled messages. A split one has it on its last part.
func retriedOf(messages []engine.Message) intake.Retried {
	for messages[0].Continued {
		messages = messages[1:]
	}
	return messages[0].Tag.(intake.Retried)
}

// appendIngested appends the outputs of the ingest transforms for one message to a batch.
func appendIngested(
	b *engine.Batch, original engine.Message, route intake.Route, outputs []transform.Message, r rejection.Rejection,
) {
	switch {
	case r.By != "":
		original.Refusals[engine.OnArrival], outputs = r, nil
	case len(outputs) == 0:
		original.Refusals[engine.OnArrival] = intake.ErrDropped
	case route == intake.Mirrored && len(outputs) > 1:
		original.Refusals[engine.OnArrival] = errMirrorSplit
		outputs = nil
	}
	if len(outputs) == 0 {
		b.Messages = append(b.Messages, original)
	}
	for i, output := range outputs {
		m := original
		m.Subject, m.Header, m.Body = b.Keep(output.Subject), b.Keep(output.Header), b.Keep(output.Payload)
		if i < len(outputs)-1 { // only the last output completes the original
			m.Tag, m.Bookmark, m.Replaces = nil, nil, nil
			m.Continued = true
		}
		b.Messages = append(b.Messages, m)
	}
}
