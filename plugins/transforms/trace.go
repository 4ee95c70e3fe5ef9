package transforms

import "github.com/trellismq/trellis/sdk/transform"

// ForTraces returns the stage for messages that are only traced. They appear in no count, log or quarantine, and cause
// no rollback.
func (s *stage) ForTraces() transform.Transformer {
	variant := *s
	variant.onlyTraces = true
	variant.stats = new(stats)
	return &variant
}

// ForTraces keeps those messages from the watcher.
func (r *recorder) ForTraces() transform.Transformer {
	variant := *r
	variant.inner.Transformer = stageOf(&r.inner).ForTraces()
	variant.see = func(sighting) {}
	return &variant
}

// ForTraces keeps those messages from the watcher.
func (probe) ForTraces() transform.Transformer { return probe(func(sighting) {}) }

// KeepsMessages reports whether the transform changes neither the subject nor the payload of a message.
func (s *stage) KeepsMessages() bool { return !s.isMask() && !s.mayRename() }

// KeepsMessages forwards to the transform's stage.
func (r *recorder) KeepsMessages() bool { return stageOf(&r.inner).KeepsMessages() }
