package transforms

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/transform"
)

// MayMask reports whether the driver may remove data from a message. That is unknown if it cannot be opened.
func (p *planned) MayMask() bool {
	switch p.driver.(type) {
	case unavailable:
		return true
	case signer:
		return false
	}
	return p.description.Writes&(transform.Header|transform.Payload) != 0
}

// MayMask forwards to the transform's stage.
func (r *recorder) MayMask() bool { return stageOf(&r.inner).MayMask() }

// MissesRenamed reports whether the transform is a mask whose options say nothing of a subject.
func (s *stage) MissesRenamed(name []byte) bool { return !mentions(s.config, name) && s.isMask() }

// MissesRenamed forwards to the transform's stage.
func (r *recorder) MissesRenamed(name []byte) bool { return stageOf(&r.inner).MissesRenamed(name) }

// mentions reports whether a transform selects a subject, or leaves it out on purpose.
func mentions(t *config.Transform, name []byte) bool {
	return matchesAny(t.Subjects, name) || matchesAny(t.Except, name)
}

// setsPayloads reports whether the transform may change payloads. It needs no open driver.
func (p *planned) setsPayloads() bool {
	if inspector, isInspector := p.driver.(settingsInspector); isInspector {
		return inspector.SetsPayload(p.settings)
	}
	if script, isScript := asScript(p.driver); isScript && !script.MakesMessages() {
		return false
	}
	return p.description.Writes&transform.Payload != 0
}

// isMask reports whether the server refuses a configuration in which messages get past the transform.
func (p *planned) isMask() bool {
	inspector, isInspector := p.driver.(settingsInspector)
	return p.setsPayloads() || isInspector && inspector.RemovesHeaders(p.settings)
}

// objectChunks are the subjects of the chunks in object stores. An object with a changed chunk cannot be read.
const objectChunks = "$O.*.C.>"

// skipsChunk reports whether name is that of a chunk which the transform could corrupt, and which it selects only by a
// leading wildcard.
func (p *planned) skipsChunk(name []byte) bool {
	return subject.Matches(objectChunks, name) && skipsProtocol(p.Subjects, name) && p.setsPayloads()
}
