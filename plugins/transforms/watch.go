package transforms

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
)

// watchedParts are the parts that a watcher gets, whatever the transform reads. Subscriber is not among them: a stage
// that reads it makes the broker call all deliver transforms once per user, which could change their results.
const watchedParts = transform.Subject | transform.Reply | transform.Header | transform.Payload |
	transform.Account | transform.Connection

// watcher is a shadow run or a tap. It adds its stages to the pipeline only while it runs, so it costs nothing
// otherwise.
type watcher interface {
	// instrument returns the pipeline with the watcher's stages. It may modify its argument.
	instrument(stages []passage.Stage) []passage.Stage
}

// watched returns the stages of r with those of all watchers. The caller holds t.mu.
func (t *Transforms) watched(r *stageSet) []passage.Stage {
	stages := slices.Clone(r.stages)
	for _, w := range t.watchers {
		stages = w.instrument(stages)
	}
	return stages
}

// attach adds a watcher to the installed pipeline and to those that replace it.
func (t *Transforms) attach(w watcher) error {
	t.mu.Lock()
	if t.current == nil {
		t.mu.Unlock()
		return host.ErrClosed
	}
	t.watchers = append(t.watchers, w)
	t.mu.Unlock()
	return t.invalidate()
}

// detach removes a watcher. Batches in progress may still reach it.
func (t *Transforms) detach(w watcher) {
	t.mu.Lock()
	t.watchers = slices.DeleteFunc(t.watchers, func(other watcher) bool { return other == w })
	t.mu.Unlock()
	_ = t.invalidate() // fails only if there is no pipeline any more
}

// sighting is a batch as it passes a transform. It is valid during the call that receives it.
type sighting struct {
	batch *transform.Batch
	// answer and took belong to the transform's call. answer is nil if the transform was not called for the batch.
	answer *transform.Answer
	took   time.Duration
}

// recorder is a transform's stage that also passes each batch to a watcher.
type recorder struct {
	inner passage.Stage
	see   func(sighting)
}

// recorded returns s with a recorder that gets the given parts too. s must depend on the message.
func recorded(s passage.Stage, parts transform.Parts, see func(sighting)) passage.Stage {
	s.Transformer = &recorder{inner: s, see: see}
	s.Reads |= parts
	return s
}

var narrowedBatches = sync.Pool{New: func() any { return new(transform.Batch) }}

// Transform calls the transform with the parts that it reads.
func (r *recorder) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	narrowed := narrowedBatches.Get().(*transform.Batch)
	narrow(narrowed, batch, r.inner.Reads)
	began := time.Now()
	err := r.inner.Transformer.Transform(ctx, narrowed, answer)
	r.see(sighting{batch: batch, answer: answer, took: time.Since(began)})
	clear(narrowed.Messages)
	narrowedBatches.Put(narrowed)
	return err
}

// outageReporter is a stage, or a recorder around one.
type outageReporter interface {
	Outage(account string, patterns []string) error
}

// Outage forwards to the transform's stage.
func (r *recorder) Outage(account string, patterns []string) error {
	if s, ok := r.inner.Transformer.(outageReporter); ok {
		return s.Outage(account, patterns)
	}
	return nil
}

// Close does nothing, because the generation closes the transformer.
func (*recorder) Close(context.Context) error { return nil }

// narrow makes to a view of from with only the given parts.
func narrow(to, from *transform.Batch, parts transform.Parts) {
	*to = transform.Batch{Hook: from.Hook, Messages: to.Messages[:0]}
	if parts&transform.Account != 0 {
		to.Account = from.Account
	}
	if parts&transform.Connection != 0 {
		to.Connection = from.Connection
	}
	if parts&transform.Subscriber != 0 {
		to.Subscriber = from.Subscriber
	}
	if parts&transform.Publisher != 0 {
		to.Publisher = from.Publisher
	}
	for _, m := range from.Messages {
		to.Messages = append(to.Messages, m.Only(parts))
	}
}

// probe is a transformer that changes nothing, and passes each batch to a watcher. It sees the messages for which the
// broker calls no transform: there is none yet, or its results are cached by subject.
type probe func(sighting)

// selector is the type of passage.Stage.Concerns.
type selector = func(account string, connection auth.ConnectionType, subject []byte) bool

// probeStage returns the stage of a probe. It has no name, so that no watcher takes it for a transform.
func probeStage(hook transform.Hooks, parts transform.Parts, concerns selector, see func(sighting)) passage.Stage {
	return passage.Stage{
		Hook: hook, Transformer: probe(see), Reads: parts, Dependence: transform.OnMessage,
		Concerns: concerns, Failure: transform.Unchanged,
	}
}

// Transform implements transform.Transformer.
func (p probe) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	p(sighting{batch: batch})
	for range batch.Messages {
		answer.Keep()
	}
	return nil
}

// Close implements transform.Transformer.
func (probe) Close(context.Context) error { return nil }

// cloneBatch returns a copy of b in its own memory, which has size bytes.
func cloneBatch(b *transform.Batch, size int) transform.Batch {
	clone := *b
	clone.Messages = slices.Clone(b.Messages)
	if b.Publisher != nil {
		publisher := *b.Publisher
		clone.Publisher = &publisher
	}
	memory := make([]byte, 0, size)
	for i := range clone.Messages {
		m := &clone.Messages[i]
		for _, part := range [...]*[]byte{&m.Subject, &m.Reply, &m.Header, &m.Payload} {
			if *part != nil {
				at := len(memory)
				memory = append(memory, *part...)
				*part = slices.Clip(memory[at:])
			}
		}
	}
	return clone
}

func messageSize(m *transform.Message) int {
	return len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
}

func sameMessage(a, b transform.Message) bool {
	return bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Reply, b.Reply) &&
		bytes.Equal(a.Header, b.Header) && bytes.Equal(a.Payload, b.Payload)
}

// inquire appends to answer the result for a message that a probe saw in front of s, which may be nil. A transform
// whose results depend only on the subject has neither state nor effects, so it can be asked again.
func inquire(
	ctx context.Context, s *passage.Stage, b *transform.Batch, m *transform.Message, answer *transform.Answer,
) {
	if s == nil || !s.Concerns(b.Account, b.Connection, m.Subject) {
		answer.Keep()
		return
	}
	at := passage.Place{Hook: b.Hook, Account: b.Account, Connection: b.Connection, Subscriber: b.Subscriber}
	result := s.Inquire(ctx, &at, m.Subject)
	if result.Answered() != 1 {
		answer.Skip()
		return
	}
	answer.Append(result)
}
