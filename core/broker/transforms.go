package broker

import (
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// SetTransforms replaces the transform pipeline atomically. Messages in progress finish with the old one. released is
// called once these stages have been replaced and no message uses them.
func (b *Broker) SetTransforms(stages []passage.Stage, released func()) {
	converted := make([]pipeline.Stage, len(stages))
	for i, s := range stages {
		converted[i] = pipeline.Stage(s)
	}
	b.dispatcher.SetStages(converted, released)
}

// Ingested is the result of the ingest transforms for one message.
type Ingested struct {
	// Messages replace the original. There are none if it was dropped or rejected.
	Messages []transform.Message
	// By is the transform that rejected the message or one made of it, and Reason its explanation.
	By, Reason string
}

// Ingest runs the ingest transforms of an account on messages that a stream is about to store. It calls take for each
// message in order, with its index; the result is valid during that call. Ingest blocks for slow transforms. To keep
// a stream's order, call it for one batch after the other.
func (b *Broker) Ingest(accountName string, batch []transform.Message, take func(n int, became Ingested)) error {
	return b.IngestFrom(accountName, batch, nil, take)
}

// IngestFrom is Ingest for published messages. connections has the [Message.Connection] of each, from which transforms
// learn the publisher.
func (b *Broker) IngestFrom(
	accountName string, batch []transform.Message, connections []uint64, take func(n int, became Ingested),
) error {
	result := func(n int, outputs []transform.Message, r rejection.Rejection, _ pipeline.Drop) {
		take(n, Ingested{Messages: outputs, By: r.By, Reason: r.Reason})
	}
	published := runner.Published{Messages: batch, Connections: connections}
	return b.dispatcher.Transforms().Delegate(accountName).IngestPublished(published, result)
}

// Ingests reports whether any account has ingest transforms.
func (b *Broker) Ingests() bool {
	return b.dispatcher.Transforms().Current().HasStages(transform.OnIngest)
}

// IngestOutage returns an error if the plugin of an ingest transform is down, so that messages of an account on one of
// the subject patterns cannot be stored. The empty account stands for any account and subject.
func (b *Broker) IngestOutage(accountName string, patterns []string) error {
	return b.dispatcher.Transforms().Current().IngestOutage(accountName, patterns)
}

// MayWithhold reports whether any account has transforms that can keep a sent message from its receiver.
func (b *Broker) MayWithhold() bool { return b.dispatcher.Transforms().Current().HasEgressStages() }
