package pipeline

import (
	"context"

	"github.com/trellismq/trellis/sdk/transform"
)

// traceHandler is a transformer that tells traced messages from real ones.
type traceHandler interface {
	ForTraces() transform.Transformer
}

// purpose says what the messages of a run are for.
type purpose uint8

const (
	delivering purpose = iota
	tracing
	tracingChanges
)

// OnlyTrace says that the run's messages are only traced, so that it sends no publications. See [Stage.ForTraces].
func (r *Run) OnlyTrace(onlyChanges bool) {
	r.purpose = tracing
	if onlyChanges {
		r.purpose = tracingChanges
	}
}

// keeping is a transformer that passes every message.
type keeping struct{}

func (keeping) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for range batch.Messages {
		answer.Keep()
	}
	return nil
}

func (keeping) Close(context.Context) error { return nil }

// ForTraces returns the stage to call in place of s with messages that are only traced. With onlyChanges, a transform
// that keeps subjects and payloads is not called.
func (s *Stage) ForTraces(onlyChanges bool) *Stage {
	handler, ok := s.Transformer.(traceHandler)
	if !ok {
		return s
	}
	variant := *s
	variant.Transformer = handler.ForTraces()
	if onlyChanges && s.KeepsMessages() {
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
