package transforms

import (
	"slices"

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

// WritesPayloads reports whether the driver of the named transform may change payloads. p may be nil.
func (p *Plan) WritesPayloads(name string) bool {
	return p != nil && slices.ContainsFunc(p.stages, func(s planned) bool {
		return s.Name == name && s.description.Writes&transform.Payload != 0
	})
}

// WritesPayloads is [Plan.WritesPayloads] for the installed transforms.
func (t *Transforms) WritesPayloads(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current != nil && t.current.plan.WritesPayloads(name)
}
