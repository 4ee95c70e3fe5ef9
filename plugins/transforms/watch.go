package transforms

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/delivery/pipeline"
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
	// instrumentConsumer returns what a consumer is to run in place of a transform's stage.
	instrumentConsumer(s passage.Stage) passage.Stage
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
	batch    *transform.Batch
	consumer bool // the transform runs for a consumer that names it
	// These describe the transform's call. They are zero if it was not called for the batch.
	stage  *stage
	answer *transform.Answer
	took   time.Duration
}

// hook returns the name of the hook at which the batch was seen.
func (s sighting) hook() string {
	if s.consumer {
		return config.ConsumerHook
	}
	return s.batch.Hook.String()
}

// recorder is a transform's stage that also passes each batch to a watcher.
type recorder struct {
	inner passage.Stage
	see   func(sighting)
}

// recorded returns s with a recorder that gets the given parts too.
// It sees no message whose result the broker has cached.
func recorded(s passage.Stage, parts transform.Parts, see func(sighting)) passage.Stage {
	s.Transformer = &recorder{inner: s, see: see}
	s.Reads |= parts
	return s
}

// recordedForConsumer is recorded for the stage of a consumer.
func recordedForConsumer(s passage.Stage, parts transform.Parts, see func(sighting)) passage.Stage {
	return recorded(s, parts, func(seen sighting) {
		seen.consumer = true
		see(seen)
	})
}

var narrowedBatches = sync.Pool{New: func() any { return new(transform.Batch) }}

// borrowNarrowed returns some parts of a batch without allocating. The caller passes the result to returnNarrowed.
func borrowNarrowed(batch *transform.Batch, parts transform.Parts) *transform.Batch {
	narrowed := narrowedBatches.Get().(*transform.Batch)
	narrow(narrowed, batch, parts)
	return narrowed
}

func returnNarrowed(narrowed *transform.Batch) {
	clear(narrowed.Messages)
	narrowedBatches.Put(narrowed)
}

// Transform calls the transform with the parts that it reads.
func (r *recorder) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	narrowed := borrowNarrowed(batch, r.inner.Reads)
	began := time.Now()
	err := r.inner.Transformer.Transform(ctx, narrowed, answer)
	handled := *batch
	handled.Messages = batch.Messages[:pipeline.Handled(answer, len(batch.Messages))]
	r.see(sighting{batch: &handled, stage: stageOf(&r.inner), answer: answer, took: time.Since(began)})
	returnNarrowed(narrowed)
	return err
}

// Outage forwards to the transform's stage.
func (r *recorder) Outage(account string, patterns []string) error {
	return stageOf(&r.inner).Outage(account, patterns)
}

// IsEquivalent forwards to the transform's stage.
func (r *recorder) IsEquivalent(other transform.Transformer) bool {
	return stageOf(&r.inner).IsEquivalent(other)
}

// Audience forwards to the transform's stage, so that a watcher does not change how often that runs.
func (r *recorder) Audience(account string) pipeline.Audience {
	return stageOf(&r.inner).Audience(account)
}

// EditsHeaders forwards to the transform's stage.
func (r *recorder) EditsHeaders() bool { return stageOf(&r.inner).EditsHeaders() }

// stageOf returns a transform's stage, which may be inside recorders.
func stageOf(s *passage.Stage) *stage {
	if r, ok := s.Transformer.(*recorder); ok {
		return stageOf(&r.inner)
	}
	return s.Transformer.(*stage)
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

// cloneBatch returns a copy of b in its own memory.
func cloneBatch(b *transform.Batch) transform.Batch {
	var clone transform.Batch
	copyBatch(&clone, b, nil)
	return clone
}

// copyBatch makes clone a copy of b. It reuses the slice of clone's messages, and memory, which it returns.
func copyBatch(clone, b *transform.Batch, memory []byte) []byte {
	messages := clone.Messages[:0]
	*clone = *b
	clone.Messages = append(messages, b.Messages...)
	if b.Publisher != nil {
		publisher := *b.Publisher
		clone.Publisher = &publisher
	}
	if size := batchSize(b); memory == nil || cap(memory) < size {
		memory = make([]byte, 0, size)
	}
	memory = memory[:0]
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
	return memory
}

func batchSize(b *transform.Batch) (size int) {
	for i := range b.Messages {
		size += messageSize(&b.Messages[i])
	}
	return size
}

func messageSize(m *transform.Message) int {
	return len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
}

func sameMessage(a, b transform.Message) bool {
	return bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Reply, b.Reply) &&
		bytes.Equal(a.Header, b.Header) && bytes.Equal(a.Payload, b.Payload)
}
