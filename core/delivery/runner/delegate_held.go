package runner

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// A will, or a message with QoS 2, passes its publish transforms long before it is published. It notes its masks, so
// that it can still pass one that is added meanwhile.

// MasksOn returns the names of the publish transforms that may remove data from a message on one of the subjects. The
// result is not nil.
func (g Delegate) MasksOn(subjects ...[]byte) []string {
	names := []string{}
	p := g.runner.Current()
	if p == nil {
		return names
	}
	for _, s := range p.For(transform.OnPublish, g.account) {
		if s.MayMask() && slices.ContainsFunc(subjects, func(name []byte) bool { return s.Selects(g.account, name) }) {
			names = append(names, s.Name)
		}
	}
	return names
}

// AdmitHeld is Admit for the masks that a message has not passed. passed is what MasksOn has returned when it was held,
// and nil if that is unknown.
func (g Delegate) AdmitHeld(ctx context.Context, m transform.Message, passed []string) ([]transform.Message, error) {
	isNew := func(name string) bool { return !slices.Contains(passed, name) }
	if passed == nil || !slices.ContainsFunc(g.MasksOn(m.Subject), isNew) {
		return []transform.Message{m}, nil
	}
	if slices.ContainsFunc(passed, g.isRemoved) { // the new one may be that one renamed, and must not encrypt twice
		return []transform.Message{m}, nil
	}
	return g.Admit(ctx, m, func(s *pipeline.Stage) bool { return !s.MayMask() || !isNew(s.Name) })
}

func (g Delegate) isRemoved(name string) bool {
	p := g.runner.Current()
	hasName := func(s *pipeline.Stage) bool { return s.Name == name }
	return p == nil || !p.AnyStage(transform.OnPublish, g.account, hasName)
}
