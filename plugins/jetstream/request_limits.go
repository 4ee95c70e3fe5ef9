package jetstream

import (
	"encoding/json"
	"slices"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// readSubject takes the arguments from a request's subject, and the limits of its user's rights. For an endpoint that
// does not obey those, a mark stays in the consumer's name, so no consumer is found.
func (r *request) readSubject(e *endpoint, operation string) {
	r.args = e.args(operation)
	if e.obeysLimits {
		r.args[1], r.limits = jsrights.CutLimits(r.args[1])
	}
}

// explainOldLeader replaces the error with which a leader of release 0.12 refuses a mark. Until 0.14.
func (r *request) explainOldLeader(result outcome) outcome {
	if !result.Failed || r.limits == (jsrights.Limits{}) || slices.ContainsFunc(r.args[:2], api.HasPathSeparator) {
		return result
	}
	var response api.Response
	if json.Unmarshal(result.Body, &response) != nil || response.Error == nil ||
		!response.Error.Is(api.ErrConsumerNameContainsPathSeparators) {
		return result
	}
	response.Error = api.ErrConsumerCreate.With("the stream's leader runs release 0.12, which cannot check the " +
		"user's rights: upgrade that server")
	result.Body = wire.MustMarshal(&response)
	return result
}
