package passage

import (
	"context"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// Row is an immutable, reference-counted list of stages.
//
// Deprecated: pass stages to broker.SetTransforms.
type Row struct{ pipeline *pipeline.Pipeline }

// NewRow returns a row with one reference. released is called when the last reference is released.
//
// Deprecated: pass stages to broker.SetTransforms.
func NewRow(stages []Stage, released func()) *Row {
	converted := make([]pipeline.Stage, len(stages))
	for i, s := range stages {
		converted[i] = pipeline.Stage(s)
	}
	return &Row{pipeline.New(converted, released)}
}

// At returns the stages at a hook, in order.
func (r *Row) At(hook transform.Hooks) (stages []Stage) {
	for _, s := range r.pipeline.At(hook) {
		stages = append(stages, Stage(s))
	}
	return stages
}

// Reads returns the message parts that any stage at a hook reads.
func (r *Row) Reads(hook transform.Hooks) transform.Parts { return r.pipeline.Reads(hook) }

// Waits reports whether any stage may block.
func (r *Row) Waits() bool { return r.pipeline.Blocks() }

// Hold adds a reference, and reports false if the last one was already released.
func (r *Row) Hold() bool { return r.pipeline.Acquire() }

// Release drops a reference.
func (r *Row) Release() { r.pipeline.Release() }

// Way is the stages of a row at one place. It belongs to one goroutine.
//
// Deprecated: use broker.Ingest to run messages through transforms.
type Way struct {
	Place
	chain *pipeline.Chain
}

// NewWay returns the stages of r at a place.
//
// Deprecated: use broker.Ingest to run messages through transforms.
func NewWay(r *Row, at Place) *Way {
	return &Way{Place: at, chain: pipeline.NewChain(r.pipeline, pipeline.HookPoint(at))}
}

// current returns the chain with any change that the caller made to Place.
func (w *Way) current() *pipeline.Chain {
	w.chain.HookPoint = pipeline.HookPoint(w.Place)
	return w.chain
}

// Empty reports whether there are no stages.
func (w *Way) Empty() bool { return w.chain.Empty() }

// Settle applies the leading stages that map subject to one fixed subject. It returns that subject and the index of
// the first stage that needs a [Passage], or done if there is none.
func (w *Way) Settle(ctx context.Context, subject []byte) (from int, name []byte, done bool) {
	return w.current().Resolve(ctx, subject)
}

// Owner supplies the limits of a [Passage] and receives its errors.
//
// Deprecated: use broker.Ingest to run messages through transforms.
type Owner interface {
	// MaxPayload returns the limit in bytes for header and payload of a changed message, negative for none.
	MaxPayload() int64
	// Wait is called before a blocking call with that many bytes of messages, and done after it.
	Wait(bytes int64) (ctx context.Context, done func(), err error)
	// Report receives failures that the transform cannot log itself.
	Report(stage string, err error)
}

// Passage takes messages through a [Way]. Its outputs are valid until Release.
//
// Deprecated: use broker.Ingest to run messages through transforms.
type Passage struct{ run *pipeline.Run }

// Traveller is an output of a [Passage].
//
// Deprecated: use broker.Ingest to run messages through transforms.
type Traveller struct {
	transform.Message
	// Changed is the parts that differ from the original message.
	Changed transform.Parts
}

// New starts a passage.
//
// Deprecated: use broker.Ingest to run messages through transforms.
func New(w *Way, owner Owner) *Passage { return &Passage{pipeline.NewRun(w.current(), owner)} }

// Enter adds a message that starts at stage from and may become at most most messages, and returns its index.
func (p *Passage) Enter(m transform.Message, changed transform.Parts, from, most int) int {
	return p.run.Add(m, changed, from, most)
}

// Go runs all added messages through the stages.
func (p *Passage) Go(ctx context.Context) {
	p.run.Execute(ctx)
	p.run.FinishAll()
}

// Came returns the messages that input n became.
func (p *Passage) Came(n int) (outputs []Traveller) {
	for _, item := range p.run.Outputs(n) {
		outputs = append(outputs, Traveller{Message: item.Message, Changed: item.Changed})
	}
	return outputs
}

// Refused reports whether a stage rejected input n or a message made of it.
func (p *Passage) Refused(n int) (by, reason string, refused bool) {
	r, refused := p.run.Rejection(n)
	return r.By, r.Reason, refused
}

// Release ends the passage.
func (p *Passage) Release() { p.run.Release() }
