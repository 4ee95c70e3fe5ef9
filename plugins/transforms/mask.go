package transforms

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
	"github.com/trellismq/trellis/sdk/transform"
)

// MayMask reports whether the driver may remove data from a message. That is unknown if it cannot be opened.
func (s *stage) MayMask() bool {
	switch s.driver.(type) {
	case unavailable:
		return true
	case signer:
		return false
	}
	return s.description.Writes&(transform.Header|transform.Payload) != 0
}

// MayMask forwards to the transform's stage.
func (r *recorder) MayMask() bool { return stageOf(&r.inner).MayMask() }

// warnOfMasksLocked logs what the masks of the current pipeline cannot cover, unless the previous one, which may be
// nil, had the same warning.
func (t *Transforms) warnOfMasksLocked(previous *stageSet) {
	if t.current.plan.mqtt == nil {
		return
	}
	var warned []string
	if previous != nil {
		warned = previous.maskWarnings()
		slices.Sort(warned)
	}
	for _, line := range t.current.maskWarnings() {
		if _, found := slices.BinarySearch(warned, line); !found {
			t.log.Warn(line)
		}
	}
}

func (r *stageSet) maskWarnings() (lines []string) {
	masks := make(map[string]transform.Hooks)
	for i := range r.stages {
		if s := &r.stages[i]; stageOf(s).MayMask() {
			masks[s.Name] |= s.Hook
		}
	}
	for _, p := range r.plan.stages {
		lines = append(lines, transformcheck.MQTTWarnings(r.plan.mqtt, p.Name, masks[p.Name])...)
	}
	return lines
}

// setsPayloads reports whether the transform may change payloads. It needs no open driver.
func (p *planned) setsPayloads() bool {
	if inspector, isInspector := p.driver.(settingsInspector); isInspector {
		return inspector.SetsPayload(p.settings)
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
