package jetstream

import (
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/transform"
)

// MayTransform reports whether a transform may run between a consumer with these filters and its clients.
func (s *stream) MayTransform(filters []string) bool {
	c := s.Config()
	hasCopies := len(c.Origins()) > 0 || c.SubjectTransform != nil // their origins count, and not only their subjects
	a, isLoaded := s.Broker.InspectAccount(s.Account)
	if hasCopies || !isLoaded || len(a.Exports) > 0 { // an importing account may have transforms of its own
		return true
	}
	if len(filters) == 0 {
		filters = c.Subjects
	}
	return slices.ContainsFunc(s.js.transformsOf(s.Account), func(t *config.Transform) bool {
		return slices.Contains(t.On, transform.OnDeliver.String()) &&
			slices.ContainsFunc(filters, snapshotMask{Transform: t}.selectsSome)
	})
}
