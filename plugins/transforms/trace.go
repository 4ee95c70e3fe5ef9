package transforms

import (
	"github.com/trellismq/trellis/internal/base/scratch"
	"github.com/trellismq/trellis/sdk/transform"
)

// ForTraces returns the stage for messages that are only traced. They appear in no count, log or quarantine, and cause
// no rollback. What they change in the transform's state goes to space.
func (s *stage) ForTraces(space *scratch.Space) transform.Transformer {
	variant := *s
	variant.traceSpace = space
	variant.stats = new(stats)
	return &variant
}

func (s *stage) onlyTraces() bool { return s.traceSpace != nil }

// ForTraces keeps those messages from the watcher.
func (r *recorder) ForTraces(space *scratch.Space) transform.Transformer {
	variant := *r
	variant.inner.Transformer = stageOf(&r.inner).ForTraces(space)
	variant.see = func(sighting) {}
	return &variant
}

// ForTraces keeps those messages from the watcher.
func (probe) ForTraces(*scratch.Space) transform.Transformer { return probe(func(sighting) {}) }

// KeepsMessages reports whether the transform changes neither the subject nor the payload of a message.
func (s *stage) KeepsMessages() bool { return !s.isMask() && !s.mayRename() }

// KeepsMessages forwards to the transform's stage.
func (r *recorder) KeepsMessages() bool { return stageOf(&r.inner).KeepsMessages() }

// sandboxed is a transformer whose runtime keeps its state.
type sandboxed interface{ TracesWithoutEffects() bool }

// TracesWithoutEffects reports whether a call for a trace leaves everything as it was. The host holds back changes of
// counters, and publications. It cannot do that for a request, or for what a driver keeps by itself.
func (s *stage) TracesWithoutEffects() bool {
	if s.mayAsk() {
		return false
	}
	if guest, ok := s.transformer.(sandboxed); ok {
		return guest.TracesWithoutEffects()
	}
	return !s.description.Effects && s.description.State == transform.Stateless
}

// TracesWithoutEffects forwards to the transform's stage.
func (r *recorder) TracesWithoutEffects() bool { return stageOf(&r.inner).TracesWithoutEffects() }
