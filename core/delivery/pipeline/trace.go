package pipeline

import "github.com/trellismq/trellis/sdk/transform"

// traceHandler is a transformer that tells traced messages from real ones.
type traceHandler interface {
	ForTraces() transform.Transformer
}

// ForTraces returns the stage to call in place of s with messages that are only traced.
func (s *Stage) ForTraces() *Stage {
	handler, ok := s.Transformer.(traceHandler)
	if !ok {
		return s
	}
	variant := *s
	variant.Transformer = handler.ForTraces()
	return &variant
}

// KeepsMessages reports whether the stage is known to keep the subject and the payload of each message.
func (s *Stage) KeepsMessages() bool {
	keeper, ok := s.Transformer.(interface{ KeepsMessages() bool })
	return ok && keeper.KeepsMessages()
}
