package deploy

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/transforms"
)

// observeVerb returns the verb of a request of package observe.
func observeVerb(subject string) (verb string, ok bool) {
	verb = strings.TrimPrefix(subject, observe.TenantPrefix)
	return verb, slices.Contains(observe.Verbs, verb)
}

// serveObserve responds as the endpoints of the system account do.
func (s *Service) serveObserve(q *request, verb string) {
	data, err := s.Observe(s.ctx, verb, q.Grant, q.body)
	if err != nil {
		s.respond(q.requester, api.Response{}, err)
		return
	}
	s.answerWith(q.requester, map[string]any{"data": data})
}

// visibleSamples returns the predicate for the examples that the requester may see, or nil for all.
func (r *requester) visibleSamples() func(*observe.Sample) bool {
	if r.system {
		return nil
	}
	return transforms.VisibleTo(r.Permissions)
}
