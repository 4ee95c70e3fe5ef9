package pipeline

import (
	"context"

	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/sdk/transform"
)

// traceHandler is a transformer that tells traced messages from real ones.
type traceHandler interface {
	ForTraces(*scratch.Space) transform.Transformer
}

// Tracing says how transforms run for a message that is only traced. The zero value stands for real messages.
type Tracing struct {
	// Space takes what the transforms change in their state.
	Space *scratch.Space
	// OnlyChanges leaves out the transforms that keep subjects and payloads, if their calls have effects.
	OnlyChanges bool
}

// Recorder receives the result of a stage for a message. Both are valid during the call.
type Recorder func(stage *Stage, input transform.Message, r transform.Result)

// OnlyTrace says that the run's messages are only traced, so that it sends no publications. See [Stage.ForTraces].
func (r *Run) OnlyTrace(t Tracing) { r.tracing = t }

func (r *Run) onlyTraces() bool { return r.tracing.Space != nil }

// keeping is a transformer that passes every message.
type keeping struct{}

func (keeping) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for range batch.Messages {
		answer.Keep()
	}
	return nil
}

func (keeping) Close(context.Context) error { return nil }

// ForTraces returns the stage to call in place of s with messages that are only traced.
func (s *Stage) ForTraces(t Tracing) *Stage {
	handler, ok := s.Transformer.(traceHandler)
	if !ok {
		return s
	}
	variant := *s
	variant.Transformer = handler.ForTraces(t.Space)
	if t.OnlyChanges && s.KeepsMessages() && !s.tracesWithoutEffects() {
		variant.Transformer = keeping{}
	}
	return &variant
}

// messageKeeper is a transformer that knows whether it keeps subjects and payloads.
type messageKeeper interface {
	KeepsMessages() bool
}

// KeepsMessages reports whether the stage is known to keep the subject and the payload of each message.
func (s *Stage) KeepsMessages() bool {
	keeper, ok := s.Transformer.(messageKeeper)
	return ok && keeper.KeepsMessages()
}

// effectReporter is a transformer that knows whether a call for a trace leaves everything as it was.
type effectReporter interface {
	TracesWithoutEffects() bool
}

func (s *Stage) tracesWithoutEffects() bool {
	reporter, ok := s.Transformer.(effectReporter)
	return ok && reporter.TracesWithoutEffects()
}
